/**
 * Tests false messages of a peer. Each one either has no effect, or ends the link with a code. The data stays as an
 * honest peer would have left it, and replication with honest peers continues.
 */
import { describe, expect, it, vi } from 'vitest';
import { MAX_ACTORS, MAX_DOT } from '../../src/base/limits.js';
import { MAX_ISSUERS } from '../../src/base/issuers.js';
import { writeBegin, writeResume } from '../../src/sync/bulk/bulk-message.js';
import { ReceiveStream } from '../../src/sync/replication/receive-stream.js';
import { ActorNumbers } from '../../src/sync/wire/actor-numbers.js';
import * as wire from '../../src/sync/wire/message.js';
import { writeFragment } from '../../src/sync/wire/fragment-message.js';
import { itAtSize } from '../at-size.js';
import { EPOCH_MS, Lab } from './lab.js';
import {
  LINK,
  ZSTD,
  connect,
  hello,
  message,
  frame,
  counter,
  row,
  table,
  Scene,
  outcome,
  afterHello,
  many,
  defined,
  LIAR,
  VICTIM,
  HONEST,
  NOBODY,
} from './liar.js';

const MALFORMED = 'MALFORMED_MESSAGE';
const victimDots = 2;

/** Claims the honest node's actor, with these issuers: (incarnation, since). */
function lived(...lives: readonly (readonly [number, number])[]): Parameters<typeof hello>[0] {
  const actor = { node: 'honest', incarnation: 1, n: 20 };
  return { vv: [{ ...actor, issuers: lives.map(([incarnation, since]) => ({ incarnation, since })) }] };
}

describe('a HELLO', () => {
  it.each<[string, Parameters<typeof hello>[0], string]>([
    ['of another cluster', { cluster: 'other' }, 'WRONG_CLUSTER'],
    ['of another life of this node', { node: 'victim', incarnation: 7 }, 'DUPLICATE_NODE'],
    ['of this very process', { node: 'victim', key: 'key of victim 1' }, 'SELF_LINK'],
    ['of a life that is over', { node: 'honest', incarnation: 0 }, 'STALE_INCARNATION'],
    ['of another time', { wall: EPOCH_MS + 3_600_000 }, 'CLOCK_SKEW'],
    ['of a far version', { protocol: 99, oldestProtocol: 98 }, 'UNSUPPORTED_VERSION'],
    ['without a name', { node: '' }, MALFORMED],
    ['with a name that clears the screen', { node: '\u001b[2Jeu' }, MALFORMED],
    ["with a name that is nobody's to have", { node: '\u0000archive' }, MALFORMED],
    ['with a name that turns the line around', { node: '\u202eue' }, MALFORMED],
    ['with dots that were never given out', { vv: [{ node: 'victim', incarnation: 1, n: 99 }] }, MALFORMED],
    ['with dots that no slot holds', { vv: [{ node: 'x', incarnation: 1, n: MAX_DOT + 1 }] }, MALFORMED],
    ['with lives that do not follow each other', lived([1, 0], [5, 0]), MALFORMED],
    ['with a life that is there twice', lived([1, 0], [1, 3]), MALFORMED],
    ['with lives that begin in the middle', lived([1, 4], [5, 9]), MALFORMED],
    ['with a life beyond all dots', lived([1, 0], [5, MAX_DOT + 1]), MALFORMED],
    ['with a life beyond all numbers', lived([1, 0], [2 ** 53 - 1, 1], [2 ** 53, 2]), MALFORMED],
    [
      'with more lives than are remembered',
      lived(...many(MAX_ISSUERS + 1, 0).map((_, i) => [1 + i, i] as const)),
      MALFORMED,
    ],
    ['with a later life of a node that runs', lived([1, 0], [9, 1]), 'DUPLICATE_NODE'],
  ])('%s', (_, said, code) => {
    expect(afterHello(hello(said))).toBe(code);
  });

  it('must be the first message, and must not change when it is repeated', () => {
    const scene = new Scene();
    scene.victim.replicator.open(LINK, false, scene.lab.now);
    scene.receive(undefined, message(wire.ACK, 0, 0, 0, 0, 0, 0));
    expect(scene.codes).toEqual([MALFORMED]);
    expect(outcome(hello())).toBeUndefined();
    expect(outcome(hello({ node: 'other' }))).toBe(MALFORMED);
    expect(outcome(hello({ incarnation: 2 }))).toBe(MALFORMED);
  });

  it('that names too many actors takes no numbers, and other nodes can still join', () => {
    const vv = Array.from({ length: MAX_ACTORS }, (_, i) => ({ node: `n${i}`, incarnation: 1, n: 1 }));
    const scene = new Scene();
    const { actors } = scene.victim.store.replica;
    const before = actors.size;
    scene.receive(hello({ vv }));
    expect(scene.codes).toEqual(['TOO_MANY_ACTORS']);
    expect(actors.size).toBe(before);
    scene.checkReplication();
  });

  it('of a connected node has a reserved number when peers have named too many others', () => {
    const { actors } = new Lab().start('victim').store.replica;
    for (let i = 0; actors.room > 0; i++) actors.intern(`n${i}`, 1);
    expect(() => actors.intern('hearsay', 1)).toThrow(expect.objectContaining({ code: 'TOO_MANY_ACTORS' }));
    expect(actors.get(actors.intern('late', 1, true))).toEqual({ node: 'late', incarnation: 1 });
  });
});

describe('a FRAME', () => {
  it.each<[string, Uint8Array, string | undefined]>([
    ['with dots of this node that were never given out', frame([{ actor: VICTIM, top: 99 }]), MALFORMED],
    ['with dots that no slot holds', frame([{ actor: NOBODY, top: MAX_DOT + 1 }]), MALFORMED],
    ['with a base below nothing', message(wire.FRAME, 0, 0, 0, 0, 0, null, 1, LIAR, 1, 5), MALFORMED],
    ['of an actor that was not defined', frame([{ actor: 9, top: 1 }]), MALFORMED],
    ['of another partition', message(wire.FRAME, 7, 0, 0, 0, 0, null, 0), MALFORMED],
    ['with a dot before the first', frame([{ actor: LIAR, top: 1 }], counter(LIAR, 2, 1)), MALFORMED],
    ['with a dot of an actor above its top', frame([{ actor: LIAR, top: 1 }], counter(NOBODY, 1, 1)), MALFORMED],
    ['with more items than bytes', message(wire.FRAME, 0, 0, 0, 0, 0, null, 2 ** 40), MALFORMED],
    ['with a cell of a number that stands for nothing', frame([{ actor: LIAR, top: 1 }], [8, 1]), undefined],
    ['with a cell beyond all cells', frame([{ actor: LIAR, top: 1 }], [2 ** 50]), MALFORMED],
    ['of a type that there is not', frame([{ actor: LIAR, top: 1 }], [9, 77, 0, 'x']), 'UNKNOWN_TYPE'],
    [
      'that names an actor twice',
      frame([
        { actor: LIAR, top: 1 },
        { actor: LIAR, top: 1 },
      ]),
      MALFORMED,
    ],
    ['in full behind another one', message(wire.FRAME, 0, 0, 1, 0, 1, null, 0, 0), MALFORMED],
    ['with a ghost floor above its top', message(wire.FRAME, 0, 0, 0, 0, 1, null, 0, 1, 5), MALFORMED],
    ['that comes too early', message(wire.FRAME, 0, 0, 5, 0, 0, null, 0), undefined],
    ['of an epoch that nobody began', message(wire.FRAME, 0, 9, 5, 0, 0, null, 0), undefined],
  ])('%s', (_, bytes, code) => {
    expect(outcome(bytes)).toBe(code);
  });

  it('that repeats known writes of other nodes has no effect', () => {
    const scene = new Scene();
    const { honest, victim, lab } = scene;
    lab.hold(honest, victim, true);
    honest.store.set('agents').delete('bob');
    lab.run(100);
    const replayed = lab.waiting(honest, victim).map((bytes) => bytes.slice());
    lab.hold(honest, victim, false);
    lab.run(100);
    honest.store.set('agents').add('bob');
    lab.run(100);
    const before = scene.state;
    scene.receive(hello(), ...replayed, ...replayed);
    expect(scene.state).toEqual(before);
    scene.checkReplication();
  });

  it('that waits for missing changes is discarded after a while, and the queue is limited', () => {
    const scene = new Scene();
    const before = scene.state;
    const parked = (seq: number): Uint8Array =>
      message(wire.FRAME, 0, 0, seq, 0, 0, null, 1, NOBODY, 1, 0, ...many(200, 0));
    const first = message(wire.FRAME, 0, 0, 0, 0, 0, null, 1, NOBODY, 50, 1);
    const { applier } = scene.victim.replicator.receiver;
    const compared = vi.spyOn(applier, 'selectJoint');
    scene.receive(hello(), first, ...Array.from({ length: 2000 }, (_, i) => parked(i + 1)));
    expect(Math.max(...compared.mock.calls.flatMap(([queues]) => queues.map((queue) => queue.length)))).toBe(257);
    scene.lab.run(10);
    const { victim, lab } = scene;
    lab.sent.length = 0;
    scene.receive(undefined, parked(2001));
    expect(lab.sent.some((bytes) => bytes[0] === wire.ACK)).toBe(false);
    expect(scene.state).toEqual(before);
    expect(victim.store.size).toBe(3);
    scene.checkReplication();
  });
});

describe('an unlimited number of keys', () => {
  it('closes the connection before the store is full', () => {
    const lab = new Lab();
    // One cell belongs to the store itself (default-expiry.ts).
    const victim = lab.start('victim', { maxCells: 11 });
    const told = (...messages: readonly Uint8Array[]): string[] => {
      victim.replicator.closed(LINK, lab.now);
      connect(lab, victim, LINK);
      for (const bytes of messages) victim.replicator.receive(LINK, bytes, lab.now);
      lab.deliver();
      return victim.closed.splice(0).map(({ code }) => code);
    };
    const keys = (count: number): (string | number)[] =>
      Array.from({ length: count }, (_, i) => [9, 1, 0, `key ${i}`, 2, 0, 0, 1]).flat();
    expect(told(frame([{ actor: LIAR, top: 1 }], keys(9)))).toEqual([]);
    expect(told(frame([{ actor: LIAR, top: 2 }], keys(12)))).toEqual(['TOO_MANY_KEYS']);
    expect([victim.store.size, victim.store.vv()]).toEqual([9, { 'liar@1': 1 }]);
    // Existing keys need no further room.
    expect(told(frame([{ actor: LIAR, top: 2 }], keys(9)))).toEqual([]);
    expect(victim.store.vv()).toEqual({ 'liar@1': 2 });
  });
});

describe('full frames', () => {
  it('can make a node inspect all its cells only a limited number of times', () => {
    const stream = new ReceiveStream(new ActorNumbers(new Lab().start('victim').store.replica));
    const all = 10_000_000;
    const often = (now: number): void => {
      for (let i = 0; i < 100; i++) stream.noteInspected(all, now);
    };
    for (let minute = 0; minute < 100; minute++) stream.noteInspected(all, minute * 60_000);
    expect(() => often(6_000_000)).toThrow(expect.objectContaining({ code: 'MESSAGE_TOO_LARGE' }));
  });

  it('without cells remove nothing, even if they claim to cover all writes', () => {
    const scene = new Scene();
    const before = scene.victim.store.digest();
    const all = [VICTIM, victimDots, victimDots, HONEST, 2, 2, LIAR, 1, 1];
    scene.receive(hello(), message(wire.FRAME, 0, 0, 0, 0, 1, null, 3, ...all, 0));
    expect([scene.codes, scene.victim.store.digest()]).toEqual([[], before]);
    scene.checkReplication();
  });

  it('without removals make a node inspect no cells', () => {
    const scene = new Scene();
    const looked = vi.spyOn(scene.victim.store.replica.cells, 'forEach');
    scene.receive(hello(), ...[0, 1, 2].map((epoch) => message(wire.FRAME, 0, epoch, 0, 0, 1, null, 0, 0)));
    expect([scene.codes, looked.mock.calls.length]).toEqual([[], 0]);
    const forgot = [1, 1];
    scene.receive(undefined, message(wire.FRAME, 0, 3, 0, 0, 1, null, 1, LIAR, 1, 1, ...forgot));
    expect([scene.codes, looked.mock.calls.length]).toEqual([[], 1]);
    scene.checkReplication();
  });
});

describe('acknowledgements', () => {
  it.each<[string, Uint8Array, string | undefined]>([
    ['of frames that were never sent', message(wire.ACK, null, 0, 0, 500, 0), MALFORMED],
    ['of an epoch that never was', message(wire.ACK, null, 0, 9, 0, 0), MALFORMED],
    ['of dots that were never given out', message(wire.ACK, null, 0, 0, 0, 1, VICTIM, victimDots + 1), MALFORMED],
    ['of actors that nobody named', message(wire.ACK, null, 2 ** 50, 0, 0, 0), undefined],
    ['of dots of others', message(wire.ACK, null, 0, 0, 0, 1, HONEST, 1000), undefined],
  ])('%s', (_, bytes, code) => {
    expect(outcome(bytes)).toBe(code);
  });

  it.each<[string, Uint8Array, string | undefined]>([
    ['of an epoch that never was', message(wire.NACK, null, 2 ** 53 - 1, 0), MALFORMED],
    ['of dots that were never given out', message(wire.NACK, null, 0, 1, VICTIM, 99), MALFORMED],
    ['with more than it holds', message(wire.NACK, null, 0, 2 ** 40), MALFORMED],
  ])('in a NACK: %s', (_, bytes, code) => {
    expect(outcome(bytes)).toBe(code);
  });

  it('with many NACKs cost at most one frame per step', () => {
    const scene = new Scene();
    const before = scene.state;
    const storm = Array.from({ length: 10_000 }, (_, epoch) => message(wire.NACK, null, epoch, 0));
    scene.receive(hello(), wire.writeWant({ version: 1, hold: false, lazy: new Set() }));
    scene.lab.run(20);
    scene.lab.sent.length = 0;
    scene.receive(undefined, ...storm);
    scene.lab.run(10);
    expect(scene.codes).toEqual([]);
    expect(scene.lab.sent.filter((bytes) => bytes[0] === wire.FRAME).length).toBe(1);
    expect(scene.state).toEqual(before);
    scene.checkReplication();
  });
});

describe('fragments and chunks', () => {
  const place = { epoch: 0, seq: 0, full: false, id: 1, keptChunks: 0, expectedCells: 1000 };
  const begin = writeBegin(place, defined);
  const chunk = (index: number, ...cells: readonly (number | string)[]): Uint8Array =>
    message(wire.CHUNK, 0, 0, index, null, index === 0 ? 1 : 0, ...(index === 0 ? [LIAR, 1] : []), ...cells);
  const commit = (chunks: number): Uint8Array => message(wire.COMMIT, chunks, 0, 0, 0, 0, 0, null, 0);

  it.each<[string, Uint8Array[], string | undefined]>([
    ['a chunk of no cut', [chunk(0)], undefined],
    ['a chunk out of order', [begin, chunk(3)], undefined],
    ['an end without a beginning', [commit(0)], undefined],
    ['an end after fewer chunks', [begin, chunk(0), commit(9)], undefined],
    ['an end below its chunks', [begin, chunk(0, ...counter(LIAR, 0, 3)), commit(1)], MALFORMED],
    ['a cut that was never begun goes on', [message(wire.BEGIN, 0, 0, 0, 0, null, 5, 7, 1)], undefined],
    ['a chunk of dots of this node', [begin, message(wire.CHUNK, 0, 0, 0, null, 1, VICTIM, 99)], MALFORMED],
    ['a chunk of dots that no slot holds', [begin, message(wire.CHUNK, 0, 0, 0, null, 1, LIAR, 2 ** 50)], MALFORMED],
    ['a cut in the midst of another', [begin, writeBegin({ ...place, id: 2 }, defined)], MALFORMED],
    ['the same cut twice', [begin, begin, chunk(0), begin, chunk(1)], undefined],
    ['a full cut behind a frame', [writeBegin({ ...place, seq: 1, full: true }, defined)], undefined],
    ['a chunk that breaks off', [begin, chunk(0, 9, 1, 0, 'x', 9)], MALFORMED],
    ['a resumption of nothing', [writeResume({ id: 77, chunks: 2 ** 52 })], undefined],
    ['a fragment that announces gigabytes', [fragment(0, 2 ** 40, 1)], 'MESSAGE_TOO_LARGE'],
    ['fragments that are more than was announced', [fragment(0, 4, 3), fragment(1, 4, 3)], MALFORMED],
    ['fragments that change their mind', [fragment(0, 40, 3), fragment(1, 50, 3)], MALFORMED],
    ['a fragment of nothing', [fragment(0, 40, 0)], MALFORMED],
    ['a fragment of something else', [fragment(0, 1, 1)], MALFORMED],
    ['a message in a message', [message(ZSTD, ZSTD, ZSTD)], MALFORMED],
  ])('%s', (_, messages, code) => {
    expect(outcome(...messages)).toBe(code);
  });

  it('of one byte each use no more memory than they contain', () => {
    const scene = new Scene();
    scene.receive(hello());
    for (let i = 0; i < 5000; i++) scene.receive(undefined, fragment(i, 2 ** 30, 1));
    expect(scene.codes).toEqual([]);
    scene.checkReplication();
  });

  itAtSize('of repeatedly restarted frames use no more memory than the last one', () => {
    const scene = new Scene();
    scene.receive(hello());
    const { victim, lab } = scene;
    const before = process.memoryUsage().arrayBuffers;
    for (let epoch = 0; epoch < 5_000; epoch++) {
      const anew = writeBegin({ epoch, seq: 0, full: false, id: epoch + 1, keptChunks: 0, expectedCells: 1 }, defined);
      victim.replicator.receive(LINK, anew, lab.now);
      const cell = message(wire.CHUNK, epoch, 0, 0, null, 1, LIAR, 1, ...counter(LIAR, 0, 3));
      victim.replicator.receive(LINK, cell, lab.now);
    }
    expect(scene.codes).toEqual([]);
    expect(process.memoryUsage().arrayBuffers - before).toBeLessThan(32 << 20);
    scene.checkReplication();
  });

  itAtSize('without an end are limited', () => {
    const scene = new Scene();
    const before = scene.state;
    scene.receive(hello(), begin);
    let index = 0;
    while (scene.codes.length === 0 && index < 2 ** 20) {
      scene.victim.replicator.receive(LINK, chunk(index++, ...counter(LIAR, 0, 3)), scene.lab.now);
      if (index % 1000 === 0) scene.lab.deliver();
    }
    expect(scene.codes).toEqual(['MESSAGE_TOO_LARGE']);
    expect(scene.state).toEqual(before);
    scene.checkReplication();
  });

  function fragment(index: number, length: number, bytes: number): Uint8Array {
    return writeFragment({ epoch: 0, messageId: 0, index, length, bytes: new Uint8Array(bytes).fill(77) });
  }
});

describe('messages about members', () => {
  const named = (count: number): Uint8Array =>
    wire.writeWant({ version: 1, hold: false, lazy: new Set(Array.from({ length: count }, (_, i) => `n${i}`)) });

  it.each<[string, Uint8Array, string | undefined]>([
    ['a wish with a million names', named(400_000), MALFORMED],
    ['a wish that announces more than it holds', message(wire.WANT, 1, 0, 2 ** 40), MALFORMED],
    ['an earlier life of this node', table(row({ node: 'victim', incarnation: 0, state: 'evicted' })), undefined],
    ['that this node is gone', table(row({ node: 'victim', version: 2 ** 40, state: 'closed' })), undefined],
    ['one that goes on with what comes after it', table(row({ reuses: { actorIncarnation: 1, since: 3 } })), MALFORMED],
    [
      'one that goes on beyond all dots',
      table(row({ reuses: { actorIncarnation: 0, since: MAX_DOT + 1 } })),
      MALFORMED,
    ],
    ['a version beyond all versions', table(row({ version: 2 ** 50 })), MALFORMED],
    ['a state that there is not', message(wire.TABLE, 1, 1, 1, 'x', 1, 1, 99, 'r', 0, 0, 0), MALFORMED],
    ['a name that rings the bell', table(row({ node: 'eu\u0007' })), MALFORMED],
    ['an address that rings the bell', table(row({ node: 'eu', addresses: ['ws://\u0007'] })), MALFORMED],
    ['an address with a fragment', table(row({ node: 'eu', addresses: ['ws://eu:7400/#eu'] })), MALFORMED],
    ['an address of another protocol', table(row({ node: 'eu', addresses: ['http://eu:7400'] })), MALFORMED],
    ['more addresses than there may be', table(row({ addresses: many(99, 'ws://x') })), MALFORMED],
    ['a node twice', table(row({ node: 'eu' }), row({ node: 'eu', version: 2 })), MALFORMED],
    ['more rows than bytes', message(wire.TABLE, 1, 1, 2 ** 40), MALFORMED],
    ['a time that there is not', message(wire.HEARTBEAT, 1, 0, 0, 1, 2 ** 53 - 1, 0, 0), MALFORMED],
    ['more memory than there is', message(wire.HEARTBEAT, 1, 0, 0, 1, 0, 0, 127), MALFORMED],
    ['an echo of the future', message(wire.HEARTBEAT, 2 ** 53 - 1, 2 ** 53 - 1, 2 ** 53 - 1, 0, 0, 0, 0), undefined],
    ['a question of no kind', message(wire.BARRIER, 9, 1), MALFORMED],
    ['an answer that nobody asked for', message(wire.BARRIER, 1, 77, null, 0, 0), undefined],
    ['an answer with dots of this node', message(wire.BARRIER, 1, 77, null, 1, VICTIM, 99, 0), MALFORMED],
    ['a message of no kind', message(200, 1, 2, 3), MALFORMED],
    ['nothing', new Uint8Array(0), MALFORMED],
  ])('%s', (_, bytes, code) => {
    expect(outcome(bytes)).toBe(code);
  });

  it('with too many nodes', () => {
    const scene = new Scene();
    const before = scene.state;
    const rows = Array.from({ length: 1024 }, (_, i) => row({ node: `n${i}` }));
    scene.receive(hello(), table(...rows));
    expect(scene.codes).toEqual(['TOO_MANY_MEMBERS']);
    expect(scene.state).toEqual(before);
    scene.checkReplication();
  });

  it('of a newcomer fill at most half of the table, however many they are', () => {
    const scene = new Scene();
    const { table: known } = scene.victim.replicator.membership;
    scene.receive(hello(), table(...Array.from({ length: 600 }, (_, i) => row({ node: `n${i}` }))));
    expect(known.size).toBe(3);
    for (const count of [509, 256, 128, 64, 32, 16, 8, 4, 2, 1, 1])
      scene.receive(undefined, table(...Array.from({ length: count }, (_, i) => row({ node: `${count} ${i}` }))));
    expect(known.size).toBe(512);
    // Further nodes can still join. The other members accept their rows from a peer that is no newcomer any more.
    const { lab, victim, honest } = scene;
    lab.link(lab.start('late'), victim);
    lab.run(200);
    expect([known.get('late')?.state, honest.replicator.membership.table.size]).toEqual(['alive', 513]);
  });

  it('that fill the tables of two members with different nodes, and do not end their link', () => {
    const scene = new Scene({ newcomerMs: 0 });
    const { lab, victim, honest } = scene;
    for (const node of [victim, honest]) {
      connect(lab, node, LINK);
      const rows = Array.from({ length: 700 }, (_, i) => row({ node: `${node.store.replica.node} ${i}` }));
      node.replicator.receive(LINK, table(...rows), lab.now);
    }
    lab.run(200);
    expect([victim, honest].map(({ replicator }) => replicator.membership.table.room)).toEqual([0, 0]);
    expect([...victim.closed, ...honest.closed]).toEqual([]);
    scene.checkReplication();
  });

  it('with control characters in a GOODBYE', () => {
    const scene = new Scene();
    scene.receive(hello(), wire.writeGoodbye({ code: 'EVIL\u001b[2J', message: 'a\u0007b', newestIncarnation: 0 }));
    const said = scene.victim.events.filter(({ event }) => event === 'refused');
    expect(said).toMatchObject([{ code: 'EVIL\u{fffd}[2J', message: 'a\u{fffd}b' }]);
    scene.checkReplication();
  });
});

describe('a comparison', () => {
  const KINDS = [
    'ask',
    'cut',
    'later',
    'total',
    'marks',
    'groups',
    'open',
    'buckets',
    'list',
    'cells',
    'repair',
    'end',
  ];
  const digest = (kind: string, ...fields: readonly (number | string)[]): Uint8Array =>
    message(wire.DIGEST, KINDS.indexOf(kind), 2, null, ...fields);
  const ask = digest('ask', 8, 1, 0);

  it.each<[string, Uint8Array[], string | undefined]>([
    ['of too many buckets', [digest('ask', 60, 1, 0)], MALFORMED],
    ['that was never begun', [digest('open', 1, 0), digest('list', 1, 0), digest('total', 0)], MALFORMED],
    ['that opens a group a million times', [ask, digest('open', 1000, ...many(1000, 1))], MALFORMED],
    ['that lists more than there is', [ask, digest('list', 2 ** 40)], MALFORMED],
    ['whose asker answers itself', [ask, digest('cut', 0)], MALFORMED],
    ['of no kind', [message(wire.DIGEST, 99, 2, null)], MALFORMED],
  ])('%s', (_, messages, code) => {
    expect(outcome(...messages)).toBe(code);
  });

  it('sends each group once, and repairs only listed cells', () => {
    const scene = new Scene();
    const before = scene.state;
    scene.receive(hello(), ask);
    scene.lab.run(100);
    scene.lab.sent.length = 0;
    for (let i = 0; i < 500; i++) scene.receive(undefined, digest('open', 2, 7, 7));
    expect(scene.lab.sent.filter((bytes) => bytes[0] === wire.DIGEST).length).toBe(1);
    scene.receive(undefined, digest('list', 0));
    scene.lab.run(100);
    scene.lab.sent.length = 0;
    const calls = [1, 0, 'calls', 2 | 4, 0];
    scene.receive(undefined, digest('repair', ...calls));
    expect(scene.lab.sent).toEqual([]);
    expect(scene.state).toEqual(before);
    scene.checkReplication();
  });
});

it.each([3, 12, 60_000])('a newcomer cannot claim write %i of a linked member that has made two', (top) => {
  const scene = new Scene();
  scene.receive(hello(), frame([{ actor: HONEST, top }]));
  scene.lab.run(100);
  expect(scene.codes).toEqual([MALFORMED]);
  scene.checkReplication();
});
