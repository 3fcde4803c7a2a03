import { expect, it, vi } from 'vitest';
import { createClient } from '../../src/client/index.js';
import { sharedValue } from '../../src/react/live-value.js';
import { Wire } from '../client/wire.js';
import { aNode, atTheEnd, urlOf } from '../node/nodes.js';

it('a component subscribes again if the shared subscription has ended', async () => {
  const wire = await Wire.to(urlOf(await aNode()));
  wire.refusing = true;
  const db = createClient(wire.url);
  atTheEnd(() => db.close());
  const timeouts = [1, Infinity];
  const counter = db.counter('calls');
  const shared = sharedValue(counter, '', (listener) => counter.subscribe(listener, { timeout: timeouts.shift() }));
  const waiting = vi.fn<() => void>();
  shared.subscribe(waiting);
  expect(await new Promise((resolve) => void db.on('error', resolve))).toMatchObject({ code: 'TIMEOUT' });
  wire.refusing = false;
  await new Promise<void>((resolve) => void shared.subscribe(resolve));
  expect(shared.current().value).toBe(0);
  expect(waiting).toHaveBeenCalledOnce();
});
