import { expect, it, vi } from 'vitest';
import { Mesh } from '../../src/testing/real/mesh.js';

it('a link has two directions, even if the name of one region begins with the name of the other', async () => {
  const mesh = new Mesh(['us-east', 'us'], () => 0);
  const portTo = vi.spyOn(mesh.link('us-east-us'), 'portTo').mockResolvedValue(0);
  await mesh.portTo('us-east', 'us', 1);
  await mesh.portTo('us', 'us-east', 2);
  await mesh.close();
  expect(portTo.mock.calls.map(([, heading]) => heading)).toEqual(['there', 'back']);
});
