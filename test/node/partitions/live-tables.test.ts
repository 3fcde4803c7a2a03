/** A live table over all partitions costs what has changed. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { MergedValues } from '../../../src/client/partitions/merged-values.js';
import type { UserState } from '../../../src/client/user-state.js';
import { MerganserError } from '../../../src/base/error.js';
import { Table } from '../../../src/store/features/totals/table.js';
import { eventsAt, nextOf } from '../frontends/rest/http.js';
import { aClient, urlOf } from '../nodes.js';
import { aHolder, settled } from './region.js';

it('merges only the changed group, for the SDK and for an event stream', async () => {
  const node = await aHolder('a');
  await settled([node]);
  const calls = (await aClient(urlOf(node))).collection('calls');
  await Promise.all(Array.from({ length: 900 }, (_, i) => calls.set(`${i}`, { agent: i % 300, wait: i })));
  let shown: unknown;
  calls.totals({}, { by: ['agent'], values: { longest: { max: 'wait' } } }).subscribe((table) => (shown = table));
  const events = eventsAt(`${node.url}/v1/totals/calls?by=agent&value.longest=max:wait&watch`);
  await Promise.all([nextOf(events), vi.waitFor(() => expect(shown).toBeDefined())]);
  const merges = vi.spyOn(Table.prototype, 'merge');
  onTestFinished(() => merges.mockRestore());
  await calls.update('899', { wait: 0 });
  const streamed: unknown = JSON.parse((await nextOf(events))!['data']!);
  expect(streamed).toMatchObject({ count: 900, values: { longest: 898 }, rows: { 299: { values: { longest: 599 } } } });
  await vi.waitFor(() => expect(shown).toEqual(streamed));
  expect(merges.mock.calls.flat().map((rows) => rows.length)).toEqual([1, 1, 1, 1]);
});

it('merges once per interval of the throttle, and never the values of a former user', async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const merge = vi.fn<(values: number[]) => string>((values) => values.join());
  const shown: unknown[] = [];
  const user: UserState = { listeners: new Set() };
  const events = { isOpen: () => true, value: (value: unknown) => void shown.push(value), failed: () => undefined };
  const merged = new MergedValues(2, merge, { throttleMs: 1000, user }, events);
  const receive = (part: number, value: number): Promise<unknown> => {
    merged.receive(part, value as never);
    return vi.advanceTimersByTimeAsync(100);
  };
  for (let i = 0; i < 14; i++) await receive(i % 2, i);
  expect([shown, merge.mock.calls.length]).toEqual([['0,1', '10,9'], 2]);
  user.lastChange = new MerganserError('NOT_AUTHENTICATED', 'the user has changed');
  for (let i = 0; i < 20; i++) await receive(0, 20);
  await receive(1, 21);
  await vi.advanceTimersByTimeAsync(1000);
  expect(shown.slice(2)).toEqual(['20,21']);
});
