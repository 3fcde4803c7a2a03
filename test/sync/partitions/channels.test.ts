/** Channels carry the messages of many partitions over one link. */
import { describe, expect, it, vi } from 'vitest';
import { Reader } from '../../../src/base/bytes.js';
import { type ChannelItem, MAX_ITEMS, readItems } from '../../../src/sync/partitions/channel-message.js';
import { type Channel, Channels } from '../../../src/sync/partitions/channels.js';
import { readHeartbeat, writeHeartbeat } from '../../../src/sync/wire/heartbeat-message.js';
import { FRAME } from '../../../src/sync/wire/message.js';

function aSide(self: string, peer: string, partitions: readonly number[]) {
  const open: Channel[] = [];
  const received: Uint8Array[] = [];
  const unsent: Uint8Array[] = [];
  const end = {
    dot: 0,
    opened: (channel: Channel) => void open.push(channel),
    received: (_: Channel, bytes: Uint8Array) => void received.push(bytes),
    closed: vi.fn<(channel: Channel) => void>(),
  };
  const channels = new Channels(self, peer, {
    endOf: (partition) => (partitions.includes(partition) ? end : undefined),
    send: (message) => void unsent.push(message),
    flushSoon: () => undefined,
    rttMs: () => 0,
    received: () => undefined,
  });
  return { channels, end, open, received, unsent };
}

type Side = ReturnType<typeof aSide>;

/** Returns the kinds of the delivered items. */
function deliver(from: Side, to: Side, now = 0): ChannelItem['kind'][] {
  from.channels.flush();
  const items = from.unsent.splice(0).flatMap((message) => readItems(new Reader(message.subarray(1))));
  for (const item of items) to.channels.receive(item, now);
  return items.map(({ kind }) => kind);
}

/** Two sides that have both asked for the channel of partition 0. Only the first has partition 1. */
function aPair(): [Side, Side] {
  const [a, b] = [aSide('a', 'b', [0, 1]), aSide('b', 'a', [0])];
  for (const { channels } of [a, b]) channels.connect(0, 0);
  deliver(b, a);
  deliver(a, b);
  return [a, b];
}

function sendHeartbeat({ channels, open }: Side): void {
  const report = { dot: 0, wall: 1, lackedKeys: 0, memory: { share: 0, isFull: false } };
  channels.send(open[0]!, writeHeartbeat({ sentAt: 0, echo: 0, heldMs: 0, report }));
}

describe('channels', () => {
  it('open once per partition, and close if the peer has no copy', () => {
    const [a, b] = aPair();
    a.channels.connect(1, 0);
    expect([deliver(a, b), deliver(b, a)]).toEqual([['open'], ['close']]);
    expect([a.open.length, b.open.length]).toEqual([2, 1]);
    expect(a.end.closed).toHaveBeenCalledExactlyOnceWith(a.open[1]);
  });

  it('keep the order of more items than one message holds', () => {
    const [a, b] = aPair();
    const lengths = Array.from({ length: 2 * MAX_ITEMS }, (_, i) => (i === 9 ? 50_000 : 1 + (i % 7)));
    for (const length of lengths) a.channels.send(a.open[0]!, new Uint8Array(length).fill(FRAME));
    deliver(a, b);
    expect(b.received.map(({ length }) => length)).toEqual(lengths);
  });

  it('do not give a late message of a closed channel to its successor', () => {
    const [a, b] = aPair();
    b.channels.send(b.open[0]!, Uint8Array.of(FRAME));
    a.channels.close(a.open[0]!);
    a.channels.connect(0, 1000);
    deliver(b, a);
    expect([a.open.length, a.received]).toEqual([2, []]);
  });

  it('ignore an OPEN from the wrong side, or with a used number', () => {
    const [a, b] = aPair();
    a.channels.receive({ kind: 'open', channel: 9, partition: 1 }, 0);
    b.channels.receive({ kind: 'open', channel: 1, partition: 0 }, 0);
    expect([a.open.length, b.open.length]).toEqual([1, 1]);
  });

  it('replace equal heartbeats by BEAT, which never renews an outdated report', () => {
    const [a, b] = aPair();
    sendHeartbeat(a);
    sendHeartbeat(a);
    a.channels.tick(1000, 5000);
    expect(deliver(a, b, 1000)).toEqual(['data', 'beat']);
    a.end.dot = 7;
    a.channels.tick(2000, 6000);
    deliver(a, b, 2000);
    const reports = b.received.map((bytes) => readHeartbeat(new Reader(bytes.subarray(1))).report);
    expect(reports.map(({ dot, wall }) => `${dot} at ${wall}`)).toEqual([
      '0 at 1',
      '0 at 5000',
      '7 at 6000',
      '7 at 6000',
    ]);
  });

  it('take one BEAT from a message that has a thousand', () => {
    const [a, b] = aPair();
    sendHeartbeat(a);
    for (let wall = 0; wall < 1000; wall++) a.channels.add({ kind: 'beat', wall });
    deliver(a, b);
    expect(b.received).toHaveLength(2);
  });
});
