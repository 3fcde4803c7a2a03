/** The memory that a long answer holds while it is paused. Thousands of connections can each have one. */
import { expect, it, vi } from 'vitest';
import type { EncodedValue } from '../../../../src/base/encoded-value.js';
import { encodeJson } from '../../../../src/node/frontends/rest/json-answer.js';
import { ConnectionMemory } from '../../../../src/node/memory/connection-memory.js';
import { silentLog } from '../../../../src/node/runtime/log.js';
import { store } from '../../../store/a-store.js';
import { aNode, urlOf } from '../../nodes.js';
import { httpTo } from './http.js';

it('counts the value that it encodes', () => {
  const memory = new ConnectionMemory(() => Number.POSITIVE_INFINITY, silentLog);
  encodeJson(memory, 'x'.repeat(500_000)).next();
  memory.check(0);
  expect(memory.status.heldBytes).toBeGreaterThan(500_000);
});

it.each([
  { length: 6000, isShared: false },
  { length: 100_000, isShared: true },
])('shares a field of $length bytes with other readers: $isShared, and keeps it as it was', ({ length, isShared }) => {
  const db = store();
  const pages = db.collection('pages');
  const fill = (letter: string): void => pages.set('a', { body: [letter.repeat(length)] });
  fill('x');
  const [one, other] = [0, 1].map(() => (pages.getInSteps('a') as { body: EncodedValue }).body);
  fill('y');
  expect([one?.encoded.buffer === other?.encoded.buffer, one?.decode()]).toEqual([isShared, ['x'.repeat(length)]]);
});

it('a text of some kilobytes is answered in one step, and a longer one in many', async () => {
  const http = httpTo(urlOf(await aNode({ region: 'us' })));
  const countSteps = vi.spyOn(ConnectionMemory.prototype, 'countSteps');
  const stepwiseAnswers = [];
  for (const text of ['x'.repeat(10_000), 'y'.repeat(20_000)]) {
    await http('PUT /v1/registers/a', JSON.stringify(text));
    countSteps.mockClear();
    expect((await http('GET /v1/registers/a')).json).toBe(text);
    stepwiseAnswers.push(countSteps.mock.calls.length);
  }
  expect(stepwiseAnswers).toEqual([0, 1]);
});

it('a small map, list or range is answered in one step', async () => {
  const node = await aNode({ region: 'us' });
  const http = httpTo(urlOf(node));
  node.store.map('m').set('a', [1]);
  node.store.list('l').append({ b: 2 });
  const countSteps = vi.spyOn(ConnectionMemory.prototype, 'countSteps').mockClear();
  const answers = await Promise.all(['maps/m', 'lists/l', 'lists/l?range=0&to=1'].map((at) => http(`GET /v1/${at}`)));
  expect(answers.map(({ json }) => json)).toMatchObject([{ a: [1] }, [{ b: 2 }], [{ value: { b: 2 } }]]);
  expect(countSteps).not.toHaveBeenCalled();
});
