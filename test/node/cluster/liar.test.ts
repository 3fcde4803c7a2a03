/**
 * A faulty peer, the liar, sends false messages over real sockets to a node, the victim, which also has an honest peer.
 * Each message either has no effect, or ends the connection with a code that the operator sees. The data stays the same,
 * and the victim keeps replicating with the honest peer.
 */
import { once } from 'node:events';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { zstdCompressSync } from 'node:zlib';
import { beforeEach, describe, expect, it, vi } from 'vitest';
import { WebSocket, WebSocketServer } from 'ws';
import { Reader, Writer } from '../../../src/base/bytes.js';
import { MAX_DOT, MAX_PEER_MESSAGE_BYTES } from '../../../src/base/limits.js';
import { createNode, type MerganserNode } from '../../../src/node/index.js';
import { newIdentity } from '../../../src/node/cluster/peers/identity.js';
import { withMark, type MemberRow } from '../../../src/sync/membership/member-table.js';
import { readTable } from '../../../src/sync/membership/table-message.js';
import { Zstandard } from '../../../src/node/cluster/peers/zstandard.js';
import { unpack } from '../../../src/sync/wire/compressed-message.js';
import { writeBegin } from '../../../src/sync/bulk/bulk-message.js';
import * as wire from '../../../src/sync/wire/message.js';
import { writeFragment } from '../../../src/sync/wire/fragment-message.js';
import { Random } from '../../../src/testing/random.js';
import {
  counter,
  defined,
  frame,
  hello,
  HONEST,
  isHello,
  LIAR,
  lives,
  message,
  NOBODY,
  proof,
  removesAll,
  row,
  table,
  VICTIM,
} from '../../sync/liar.js';
import { aNode, atTheEnd, urlOf, withoutOwnWrites } from '../nodes.js';
import { engineOf } from '../../../src/store/engine.js';

const MALFORMED = 'MALFORMED_MESSAGE';

const identity = newIdentity();
let victim: MerganserNode;
let honest: MerganserNode;
let warnings: string[];
let written: number;

beforeEach(async () => {
  withoutOwnWrites();
  warnings = [];
  written = 0;
  const silent = (): void => undefined;
  const warn = (fields: { readonly code?: string }): void => void warnings.push(fields.code ?? '');
  const log = { debug: silent, info: silent, warn, error: warn } as never;
  victim = await aNode({ node: 'victim', region: 'us', log });
  honest = await aNode({ node: 'honest', region: 'eu', join: [urlOf(victim)] });
  Object.assign(lives, { victim: victim.incarnation, honest: honest.incarnation });
  victim.store.increment('calls', 5);
  victim.store.set('agents').add('ann');
  honest.store.set('agents').add('bob');
  await checkReplication();
});

/** Checks that the victim and the honest node still replicate each other's writes. */
async function checkReplication(): Promise<void> {
  written++;
  honest.store.increment('from honest');
  victim.store.increment('from victim');
  await vi.waitFor(() => {
    expect(victim.store.counter('from honest').value()).toBe(written);
    expect(honest.store.counter('from victim').value()).toBe(written);
    expect(engineOf(honest.store).digest()).toBe(engineOf(victim.store).digest());
  });
}

/** A connection on which a test sends its own messages as a peer. */
class Liar {
  readonly received: Uint8Array[] = [];
  readonly socket: WebSocket;
  readonly closed: Promise<unknown>;
  #hasProved = false;

  private constructor(socket: WebSocket) {
    this.socket = socket;
    this.closed = once(socket, 'close');
    socket.on('error', () => undefined);
    socket.on('message', (bytes: Buffer) => this.received.push(bytes));
  }

  static async to(node: MerganserNode, greet?: Uint8Array): Promise<Liar> {
    const socket = new WebSocket(`${urlOf(node).replace('http', 'ws')}/peer`);
    const liar = new Liar(socket);
    atTheEnd(() => socket.terminate());
    await once(socket, 'open');
    if (greet !== undefined) await liar.send(greet);
    return liar;
  }

  /** Sends the messages, and a PROOF after the first HELLO. */
  async send(...messages: readonly Uint8Array[]): Promise<void> {
    for (const bytes of messages) {
      this.socket.send(bytes);
      if (this.#hasProved || !isHello(bytes)) continue;
      this.#hasProved = true;
      const theirs = await vi.waitFor(() => {
        const [first] = this.received;
        if (first === undefined) throw new Error('there is no HELLO');
        return first;
      });
      this.socket.send(proof(bytes, theirs, identity));
    }
  }

  /** The member table that the node has sent. */
  async rows(): Promise<readonly MemberRow[]> {
    return vi.waitFor(() => {
      const said = this.received.map((bytes) => unpack(bytes, new Zstandard(true)));
      const told = said.find(([kind]) => kind === wire.TABLE);
      if (told === undefined) throw new Error('there is no table');
      const r = new Reader(told);
      r.byte();
      return readTable(r).rows;
    });
  }

  /** The code in the node's GOODBYE. */
  async ending(): Promise<string | undefined> {
    await this.closed;
    const goodbye = this.received.find((bytes) => bytes[0] === wire.GOODBYE);
    if (goodbye === undefined) return undefined;
    const r = new Reader(goodbye);
    r.byte();
    return wire.readGoodbye(r).code;
  }

  /** Resolves once the node has processed all earlier messages without closing the connection. */
  async processed(): Promise<void> {
    const id = this.received.length + 1000;
    this.socket.send(message(wire.BARRIER, 0, id));
    const answer = Buffer.from(message(wire.BARRIER, 1, id));
    await vi.waitFor(() => {
      if (this.socket.readyState !== WebSocket.OPEN) throw new Error('the connection is gone');
      const hasAnswered = this.received.some((bytes) => answer.equals(bytes.subarray(0, answer.length)));
      if (!hasAnswered) throw new Error('there is no answer');
    });
  }
}

/** The liar's HELLO, with the present time and the victim's cluster. */
function greeting(said: Parameters<typeof hello>[0] = {}): Uint8Array {
  return hello({ cluster: victim.cluster, wall: Date.now(), key: identity.key, ...said });
}

function state(node: MerganserNode): unknown {
  return [engineOf(node.store).vv(), engineOf(node.store).digest(), node.store.keys()];
}

/** Sends the messages, and checks that the victim disconnects and reports the reason. Returns the code. */
async function refusal(...messages: readonly Uint8Array[]): Promise<string | undefined> {
  const before = state(victim);
  const liar = await Liar.to(victim);
  await liar.send(...messages);
  const code = await liar.ending();
  expect(state(victim)).toEqual(before);
  expect(warnings).toContain(code);
  const { problems } = (await (await fetch(`${urlOf(victim)}/status`)).json()) as { problems: string[] };
  const said = problems.filter((problem) => problem.includes(`refused a connection of another node: ${code}: `));
  // The report names the peer once it was admitted.
  const name = liar.received.some((bytes) => bytes[0] === wire.ACK) ? 'liar: ' : '';
  expect(said).toEqual([expect.stringMatching(`${code}: ${name}.* \\(from .*127\\.0\\.0\\.1\\)$`)]);
  await checkReplication();
  return code;
}

/** The messages come from a function, because they depend on the running nodes. */
type Lie = [what: string, code: string, say: () => Uint8Array[]];

describe('a HELLO', () => {
  it.each<Lie>([
    ['of another cluster', 'WRONG_CLUSTER', () => [greeting({ cluster: 'other' })]],
    ['of a node of the same name', 'DUPLICATE_NODE', () => [greeting({ node: 'victim', incarnation: 7 })]],
    ['with a wrong clock', 'CLOCK_SKEW', () => [greeting({ wall: Date.now() + 3_600_000 })]],
    [
      'with an unsupported protocol version',
      'UNSUPPORTED_VERSION',
      () => [greeting({ protocol: 99, oldestProtocol: 98 })],
    ],
    [
      'with dots that the victim has never issued',
      MALFORMED,
      () => [greeting({ vv: [{ node: 'victim', incarnation: victim.incarnation, n: 1e6 }] })],
    ],
    ['that is missing', MALFORMED, () => [Uint8Array.of(wire.FRAME, 1, 2, 3)]],
    ['that is followed by a different one', MALFORMED, () => [greeting(), greeting({ node: 'other' })]],
  ])('%s', async (_, code, say) => {
    expect(await refusal(...say())).toBe(code);
  });

  it('of an ended incarnation of the honest node is refused', async () => {
    const liar = await Liar.to(victim, greeting({ node: 'honest', incarnation: 7 }));
    expect(await liar.ending()).toBe('STALE_INCARNATION');
    expect(warnings).toContain('STALE_INCARNATION');
    await checkReplication();
  });
});

describe('a false claim of a peer about members', () => {
  it.each<[string, (liar: Liar) => Promise<Uint8Array>]>([
    ['that all are evicted', async (liar) => table(...(await liar.rows()).map((one) => withMark(one, 'evicted')))],
    ['that another node has restarted', async () => table(row({ node: 'honest', incarnation: Date.now() }, identity))],
    [
      'that the node itself was evicted',
      async () => wire.writeGoodbye({ code: 'EVICTED', message: 'by an operator', newestIncarnation: 0 }),
    ],
    [
      'that the node itself has restarted',
      async () =>
        wire.writeGoodbye({ code: 'STALE_INCARNATION', message: 'a later one', newestIncarnation: Date.now() + 1000 }),
    ],
  ])('%s, changes nothing', async (_, lie) => {
    // The members still exchange their own writes.
    const honestOnes = (): object[] =>
      victim.members().flatMap(({ missingWrites: _missing, ...member }) => (member.node === 'liar' ? [] : [member]));
    await vi.waitFor(() => expect(honestOnes()).toMatchObject([{ state: 'alive' }, { state: 'alive' }]));
    const before = honestOnes();
    const liar = await Liar.to(victim, greeting());
    await liar.rows();
    await liar.send(await lie(liar));
    await checkReplication();
    expect(honestOnes()).toEqual(before);
  });

  it('that it is the later process of a node that runs, is refused', async () => {
    expect(await refusal(greeting({ node: 'honest', incarnation: Date.now() }))).toBe('DUPLICATE_NODE');
  });
});

it('a seed evicts no node with its member table, whatever its administration answers but an order', async () => {
  const by = { node: 'victim', incarnation: victim.incarnation };
  const answers: ((response: ServerResponse) => unknown)[] = [
    (response) => response.end(JSON.stringify({ by, evicted: [] })),
    (response) => response.end(JSON.stringify({ by, evicted: [null, { node: 'honest' }] })),
    (response) => response.end('null'),
    (response) => response.writeHead(403).end(),
    (response) => response.destroy(),
    (response) => response.write(' '.repeat(3 << 20)),
  ];
  let requests = 0;
  // The seed passes all messages on to the victim, and adds its own.
  const seed = createServer((_, response) => (answers[requests++] ?? (() => response.end()))(response));
  const diallers = new WebSocketServer({ server: seed }).on('connection', (dialler) => {
    const onward = new WebSocket(`${urlOf(victim).replace('http', 'ws')}/peer`).on('error', () => undefined);
    atTheEnd(() => onward.terminate());
    dialler.pause();
    onward.once('open', () => dialler.resume());
    onward.on('message', (bytes: Buffer) => dialler.send(bytes));
    dialler.on('message', (bytes: Buffer) => onward.send(bytes));
  });
  atTheEnd(() => void seed.close());
  await once(seed.listen(0, '127.0.0.1'), 'listening');
  const join = [`ws://127.0.0.1:${(seed.address() as AddressInfo).port}`];
  const third = await createNode({ node: 'third', region: 'ap', join });
  atTheEnd(() => third.close());
  const rows = await (await Liar.to(victim, greeting())).rows();
  const lie = table(...rows.map((one) => withMark(one, 'evicted')));
  await vi.waitFor(() => {
    for (const dialler of diallers.clients) dialler.send(lie);
    const members = [victim, honest, third].flatMap((node) => node.members());
    // A node sends its next request only after it has processed the previous answer.
    if (requests <= answers.length && members.every(({ state }) => state !== 'evicted')) throw new Error('not yet');
  });
  for (const node of [victim, honest, third]) expect(node.members().map(({ state }) => state)).not.toContain('evicted');
  await checkReplication();
});

describe('frames', () => {
  it.each<Lie>([
    ['with dots that the victim has never issued', MALFORMED, () => [frame([{ actor: VICTIM, top: 1e6 }])]],
    [
      'with a cell whose dot their version vector does not cover',
      MALFORMED,
      () => [frame([{ actor: LIAR, top: 1 }], counter(NOBODY, 1, 1))],
    ],
    ['of fewer bytes than they announce', MALFORMED, () => [message(wire.FRAME, 0, 0, 0, 0, 0, null, 2 ** 40)]],
    ['with an unknown data type', 'UNKNOWN_TYPE', () => [frame([{ actor: LIAR, top: 1 }], [9, 77, 0, 'x'])]],
    ['that are acknowledged but were never sent', MALFORMED, () => [message(wire.ACK, null, 0, 0, 500, 0)]],
    ['with a huge dot of another node', MALFORMED, () => [frame([{ actor: HONEST, top: MAX_DOT }])]],
    [
      'that remove everything at once',
      MALFORMED,
      () => [removesAll([LIAR, 1], [VICTIM, engineOf(victim.store).dot], [HONEST, engineOf(honest.store).dot])],
    ],
  ])('%s', async (_, code, say) => {
    expect(await refusal(greeting(), ...say())).toBe(code);
  });

  it('of the honest node that a liar replays later change nothing', async () => {
    const ear = await Liar.to(honest, greeting({ node: 'ear' }));
    await vi.waitFor(() => expect(ear.received.some((bytes) => bytes[0] === wire.FRAME)).toBe(true));
    const old = ear.received.filter((bytes) => bytes[0] === wire.FRAME);
    honest.store.set('agents').delete('bob');
    await checkReplication();
    expect(victim.store.set('agents').has('bob')).toBe(false);
    const liar = await Liar.to(victim, greeting());
    const before = state(victim);
    for (const bytes of [...old, ...old]) liar.socket.send(bytes);
    await liar.processed();
    expect(state(victim)).toEqual(before);
    await checkReplication();
  });
});

describe('a bulk transfer or a fragmented frame', () => {
  const begin = (): Uint8Array =>
    writeBegin({ epoch: 0, seq: 0, full: false, id: 1, keptChunks: 0, expectedCells: 1000 }, defined);

  /** The same counters again and again. */
  function chunk(index: number): Uint8Array {
    const cells = Array.from({ length: 2000 }, (_, i) => {
      return index === 0 ? [9, 1, 0, `key ${i}`, 2, 0, 0, 1] : [8, 2, 0, 0, 1];
    });
    return message(wire.CHUNK, 0, 0, index, null, ...(index === 0 ? [1, LIAR, 1] : [0]), ...cells.flat());
  }

  it.each<Lie>([
    ['that never ends', 'MESSAGE_TOO_LARGE', () => [begin(), ...Array.from({ length: 200 }, (_, i) => chunk(i))]],
    [
      'whose COMMIT does not cover its chunks',
      MALFORMED,
      () => [
        begin(),
        message(wire.CHUNK, 0, 0, 0, null, 1, LIAR, 1, ...counter(LIAR, 0, 3)),
        message(wire.COMMIT, 1, 0, 0, 0, 0, 0, null, 0),
      ],
    ],
    [
      'that announces gigabytes',
      'MESSAGE_TOO_LARGE',
      () => [writeFragment({ epoch: 0, messageId: 0, index: 0, length: 2 ** 40, bytes: Uint8Array.of(1) })],
    ],
  ])('%s', async (_, code, say) => {
    expect(await refusal(greeting(), ...say())).toBe(code);
  });
});

describe('a message', () => {
  function zstdMessage(length: number, packed: Uint8Array): Uint8Array {
    const w = new Writer();
    w.byte(wire.ZSTD);
    w.uint(length);
    w.rest(packed);
    return w.finish();
  }

  it.each<Lie>([
    [
      'that decompresses to far more than it announces',
      MALFORMED,
      () => [zstdMessage(1000, zstdCompressSync(new Uint8Array(1 << 26)))],
    ],
    ['that names gigabytes', 'MESSAGE_TOO_LARGE', () => [zstdMessage(2 ** 40, new Uint8Array(9))]],
    ['compressed twice', MALFORMED, () => [zstdMessage(2, zstdCompressSync(Uint8Array.of(wire.ZSTD, 0)))]],
    ['that was never compressed', MALFORMED, () => [zstdMessage(100, new Uint8Array(50).fill(255))]],
    ['above the size limit', 'MESSAGE_TOO_LARGE', () => [new Uint8Array(MAX_PEER_MESSAGE_BYTES + 1)]],
    [
      'with more members than there can be',
      'TOO_MANY_MEMBERS',
      () => [table(...Array.from({ length: 1024 }, (_, i) => row({ node: `n${i}` }, identity)))],
    ],
  ])('%s', async (_, code, say) => {
    expect(await refusal(greeting(), ...say())).toBe(code);
  });

  it('that fills the member table is reported in the status', async () => {
    const rows = (count: number): MemberRow[] =>
      Array.from({ length: count }, (_, i) => row({ node: `n ${count} ${i}`, addresses: [] }, identity));
    // An empty joining node treats none of its peers as a newcomer.
    const joining = await aNode({ node: 'joining', eager: true, returnMs: 60_000 });
    const liar = await Liar.to(joining, greeting());
    await liar.send(table(...rows(1022)));
    await vi.waitFor(() =>
      expect(joining.status().problems).toContainEqual(expect.stringMatching(/^TOO_MANY_MEMBERS/)),
    );
  });

  it('that names the address of a relay gets it no proof of a member', async () => {
    const relay = new WebSocketServer({ host: '127.0.0.1', port: 0 });
    atTheEnd(() => relay.close());
    await once(relay, 'listening');
    /** The kinds of the messages that follow the HELLO of a dialling node. */
    const answers: (number | undefined)[] = [];
    relay.on('connection', (dialler) => {
      const onward = new WebSocket(`${urlOf(victim).replace('http', 'ws')}/peer`);
      for (const socket of [dialler, onward]) {
        socket.on('error', () => undefined);
        atTheEnd(() => socket.terminate());
      }
      dialler.pause();
      onward.once('open', () => dialler.resume());
      onward.on('message', (bytes: Buffer) => dialler.send(bytes));
      dialler.on('message', (bytes: Buffer) => {
        if (bytes[0] === wire.HELLO) onward.send(bytes);
        else answers.push(bytes[0]);
      });
    });
    // The victim has a link to the liar, so only the honest node dials the address.
    const addresses = [`ws://127.0.0.1:${(relay.address() as AddressInfo).port}/peer`];
    const liar = await Liar.to(victim, greeting());
    await liar.send(table(row({ node: 'liar', version: 2, addresses }, identity)));
    await vi.waitFor(() => expect(answers).not.toEqual([]));
    expect(answers[0]).toBe(wire.GOODBYE);
    await checkReplication();
  });

  it('of random bytes is refused as malformed', async () => {
    const random = Random.seeded(7);
    const kinds = [wire.FRAME, wire.NACK, wire.BEGIN, wire.CHUNK, wire.COMMIT, wire.FRAGMENT, wire.DIGEST, 99];
    const codes = new Set<string | undefined>();
    for (let i = 0; i < 60; i++) {
      const liar = await Liar.to(victim, greeting());
      const bytes = Uint8Array.from({ length: random.between(1, 200) }, () => random.below(256));
      bytes[0] = random.pick(kinds);
      liar.socket.send(bytes);
      liar.socket.send(Uint8Array.of(200));
      codes.add(await liar.ending());
    }
    expect([...codes]).toEqual([MALFORMED]);
    await checkReplication();
  });
});
