/** A peer that sends false messages to a node, which is also linked to an honest peer. */
import { PROTOCOL } from '../../src/base/protocol-version.js';
import { Reader, Writer } from '../../src/base/bytes.js';
import { type MemberRow, statementOf } from '../../src/sync/membership/member-table.js';
import type { ReplicatorOptions } from '../../src/sync/options.js';
import { type Identity, proofText } from '../../src/sync/wire/identity.js';
import * as wire from '../../src/sync/wire/message.js';
import { type Hello, type NamedDot, readHello, writeHello, writeProof } from '../../src/sync/wire/handshake.js';
import { testIdentity } from '../../src/testing/identity.js';
import { writeTable } from '../../src/sync/membership/table-message.js';
import { EPOCH_MS, Lab, type LabNode } from './lab.js';

export const LINK = 1000;
export const ZSTD = 21;

/** The default issuer of a dot is the incarnation that names its actor. */
type ClaimedHello = Partial<Omit<Hello, 'vv'>> & {
  readonly vv?: readonly (Omit<NamedDot, 'issuers'> & Partial<NamedDot>)[];
};

const identity = testIdentity('the liar');
const hellos = new WeakMap<Uint8Array, Hello>();

export function hello({ vv = [], ...rest }: ClaimedHello = {}): Uint8Array {
  const whole = {
    protocol: PROTOCOL,
    oldestProtocol: PROTOCOL,
    cluster: 'lab',
    node: 'liar',
    incarnation: 1,
    key: identity.key,
    challenge: 'who are you?',
    wall: EPOCH_MS,
    hlc: 0,
    complete: false,
    vv: vv.map((dot) => ({ issuers: [{ incarnation: dot.incarnation, since: 0 }], ...dot })),
    ...rest,
  };
  const bytes = writeHello(whole);
  hellos.set(bytes, whole);
  return bytes;
}

/** Whether the message comes from `hello`. */
export function isHello(bytes: Uint8Array): boolean {
  return hellos.has(bytes);
}

/** The liar's PROOF, in answer to the peer's HELLO `theirs`. */
export function proof(greeting: Uint8Array, theirs: Uint8Array, by: Identity = identity): Uint8Array {
  const r = new Reader(theirs);
  r.byte();
  const { challenge, key } = readHello(r);
  const { node, incarnation, protocol } = hellos.get(greeting) as Hello;
  return writeProof({
    signature: by.sign(proofText(challenge, key, true)),
    row: row({ node, incarnation, protocol, region: 'nowhere' }, by),
  });
}

/** The liar's numbers for actors: itself, the victim, the honest node, and an invented one. */
export const [LIAR, VICTIM, HONEST, NOBODY] = [0, 1, 2, 3];

/** The incarnations that the liar's messages name. */
export const lives: Record<'liar' | 'victim' | 'honest' | 'nobody', number> = {
  liar: 1,
  victim: 1,
  honest: 1,
  nobody: 1,
};

export function defined(w: Writer): void {
  const named = Object.entries(lives);
  w.uint(0);
  w.uint(named.length);
  w.uint(named.length);
  for (const [i, [node, life]] of named.entries()) {
    w.uint(i);
    w.uint(i);
    w.string(node);
    w.uint(life);
    w.uint(0);
  }
}

/** A message of numbers, of which the first is its kind; `null` stands for the definitions of actors, a string for itself. */
export function message(...fields: readonly (number | string | null)[]): Uint8Array {
  const w = new Writer();
  for (const field of fields) {
    if (field === null) defined(w);
    else if (typeof field === 'string') w.string(field);
    else w.uint(field);
  }
  return w.finish();
}

interface Entry {
  readonly actor: number;
  readonly top: number;
  readonly base?: number;
}

export function frame(entries: readonly Entry[], cells: readonly (number | string)[] = [], full = false): Uint8Array {
  const vectors = entries.flatMap(({ actor, top, base = 0 }) => [actor, top, top - base]);
  return message(
    wire.FRAME,
    0,
    0,
    0,
    0,
    full ? 1 : 0,
    null,
    entries.length,
    ...vectors,
    ...(full ? [0] : []),
    ...cells,
  );
}

/** A full frame without cells: everything up to these dots was seen, and removed since. */
export function removesAll(...dots: readonly (readonly [actor: number, n: number])[]): Uint8Array {
  const floor = Array.from({ length: 3 }, (_, actor) => dots.find(([of]) => of === actor)?.[1] ?? 0);
  const top = dots.flatMap(([actor, n]) => [actor, n, n]);
  return message(wire.FRAME, 0, 0, 0, 0, 1, null, dots.length, ...top, floor.length, ...floor);
}

/** A counter "x" with one slot. */
export function counter(actor: number, below: number, value: number): (number | string)[] {
  return [2 * 4 + 1, 1, 0, 'x', 2, actor * 2, below, value];
}

/** A signed row; by default, the liar signs it. */
export function row(of: Partial<MemberRow>, by: Identity = identity): MemberRow {
  const rest = {
    region: 'r',
    addresses: [],
    protocol: PROTOCOL,
    complete: false,
    temporary: false,
    searching: false,
    forgotten: 0,
    announced: 'alive',
  } as const;
  const statement = { node: 'honest', incarnation: 1, key: by.key, version: 1, ...rest, ...of };
  return { signature: by.sign(statementOf(statement)), state: statement.announced, ...statement };
}

export function table(...rows: readonly MemberRow[]): Uint8Array {
  return writeTable({ senderHash: 1, receiverHash: 1, rows });
}

export function many<T>(count: number, item: T): T[] {
  return Array.from({ length: count }, () => item);
}

/** Connects the liar to a node. */
export function connect(lab: Lab, { replicator }: LabNode, link: number, said: Uint8Array = hello()): void {
  lab.deliver();
  replicator.open(link, false, lab.now);
  const [theirs] = lab.takeMessages({ replicator } as LabNode) as [Uint8Array];
  replicator.receive(link, said, lab.now);
  replicator.receive(link, proof(said, theirs), lab.now);
}

export class Scene {
  readonly lab = new Lab();
  readonly victim: LabNode;
  readonly honest: LabNode;
  #written = 0;

  constructor(options: Partial<ReplicatorOptions> = {}) {
    this.victim = this.lab.start('victim', options);
    this.honest = this.lab.start('honest', options);
    const { lab, victim, honest } = this;
    lab.link(honest, victim);
    victim.store.increment('calls', 5);
    victim.store.set('agents').add('ann');
    honest.store.set('agents').add('bob');
    honest.store.register('mood').set('good');
    lab.run(1500);
  }

  /** Sends messages to the victim over the liar's connection, which a HELLO opens anew. */
  receive(said: Uint8Array | undefined, ...messages: readonly Uint8Array[]): void {
    const { victim, lab } = this;
    if (said !== undefined) connect(lab, victim, LINK, said);
    for (const bytes of messages) victim.replicator.receive(LINK, bytes, lab.now);
    lab.deliver();
  }

  /** Codes with which the victim closed connections. */
  get codes(): string[] {
    return this.victim.closed.map(({ code }) => code);
  }

  get state(): unknown {
    const { store } = this.victim;
    return [store.vv(), store.digest(), store.keys(), store.size];
  }

  /** Checks that the victim and the honest node still replicate each other's writes. */
  checkReplication(): void {
    const { victim, honest, lab } = this;
    const n = ++this.#written;
    honest.store.increment('from honest');
    victim.store.increment('from victim');
    lab.run(400);
    must(victim.store.counter('from honest').value() === n, 'the victim lacks a write of the honest node');
    must(honest.store.counter('from victim').value() === n, 'the honest node lacks a write of the victim');
    must(honest.store.digest() === victim.store.digest(), 'their data differs');
    must(
      victim.closed.every(({ link }) => link === LINK),
      'an honest link was closed',
    );
  }
}

/** Returns the code with which the victim closes the connection after these messages; undefined if it does not. */
export function outcome(...messages: readonly Uint8Array[]): string | undefined {
  return afterHello(hello(), ...messages);
}

export function afterHello(said: Uint8Array, ...messages: readonly Uint8Array[]): string | undefined {
  const scene = new Scene();
  const before = scene.state;
  scene.receive(said, ...messages);
  must(JSON.stringify(scene.state) === JSON.stringify(before), 'the state has changed');
  scene.checkReplication();
  must(scene.codes.length < 2, 'it was closed twice');
  return scene.codes[0];
}

function must(holds: boolean, what: string): void {
  if (!holds) throw new Error(what);
}
