/**
 * Conformance tests for implementations of `Transport` (node/cluster/peers/transport.ts), which connects two nodes by *links*.
 * A link must behave like TCP: messages arrive intact, once and in order, and a broken link delivers a prefix of them.
 * Both ends are notified when a link opens and closes.
 *
 * The two ends may run in different processes, provided that both report their events to this process. The tests do not
 * depend on timing, apart from a generous timeout.
 */
import type { Transport, TransportEvents } from '../../src/node/cluster/peers/transport.js';
import { must } from '../../src/testing/law-broken.js';
import { Random } from '../../src/testing/random.js';
import { type Clause, clause } from '../../src/testing/contracts/contract.js';

/** Two connected ends of a transport. */
export interface TransportPair {
  readonly ends: readonly [Transport, Transport];
  /** Opens another link from the first end to the second. */
  dial(): void;
  /** Breaks every link; both ends notice. */
  sever(): void;
  /** Lets a little time pass: a turn of the event loop, or a step of a simulated clock. */
  pass(): Promise<void>;
  /** Releases everything. */
  dispose(): Promise<void>;
}

/** Creates the two transports under test. @param events the listeners for the first and the second transport */
export type TransportMaker = (events: readonly [TransportEvents, TransportEvents]) => Promise<TransportPair>;

interface ContractOptions {
  /** Time limit for expected events in milliseconds; a minute by default. */
  readonly limitMs?: number;
}

const DEFAULT_TIMEOUT_MS = 60_000;
const LARGE_BYTES = 3 << 20;
/** The volume of the backpressure test: more than a transport should buffer without applying backpressure. */
const FLOOD_BYTES = 8 << 20;
const FLOOD_MESSAGE_BYTES = 1 << 16;
/** A link number that is never used. */
const UNUSED_LINK = 2 ** 40;

/** The events of one link at one end. */
interface Observed {
  /** Whether this end has opened the link. */
  readonly dialled: boolean;
  readonly received: Uint8Array[];
  /** False while the transport applies backpressure. */
  writable: boolean;
  closed: boolean;
}

/** Records the events of one end and checks that they are allowed. */
class TestedEnd implements TransportEvents {
  readonly links = new Map<number, Observed>();
  /**
   * Set by `TestedPair` while it calls `send` or `close`. A transport must not emit events re-entrantly from within
   * these calls, except for `writable`.
   */
  isInCall = false;
  /** The first violation of the contract. `TestedPair.checkEvents` throws it later, outside of the transport's code. */
  violation: string | undefined;

  opened(link: number, dialled: boolean): void {
    this.#expect(!this.isInCall, '`opened` is called from within a call of the transport');
    this.#expect(!this.links.has(link), 'two links have the same number');
    this.links.set(link, { dialled, received: [], writable: true, closed: false });
  }

  received(link: number, bytes: Uint8Array): void {
    this.#expect(!this.isInCall, '`received` is called from within a call of the transport');
    this.#expectOpen(link, 'received')?.received.push(bytes);
  }

  writable(link: number, isWritable: boolean): void {
    const observed = this.#expectOpen(link, 'writable');
    this.#expect(
      observed === undefined || observed.writable !== isWritable,
      `\`writable\` is called twice with ${String(isWritable)}`,
    );
    if (observed !== undefined) observed.writable = isWritable;
  }

  closed(link: number): void {
    this.#expect(!this.isInCall, '`closed` is called from within a call of the transport');
    const observed = this.#expectOpen(link, 'closed');
    if (observed !== undefined) observed.closed = true;
  }

  #expectOpen(link: number, event: string): Observed | undefined {
    const observed = this.links.get(link);
    this.#expect(observed !== undefined && !observed.closed, `\`${event}\` is called for a link that is not open`);
    return observed;
  }

  #expect(holds: boolean, violation: string): void {
    if (!holds) this.violation ??= violation;
  }
}

/** A link, as the number that each side uses for it. Indexed by `Side`. */
type Link = readonly [number, number];
/** Side 0 dials, and side 1 accepts. */
type Side = 0 | 1;

/** The fixture of one test: drives both transports, and waits for their events. */
class TestedPair {
  readonly #ends: readonly [TestedEnd, TestedEnd];
  readonly #transports: TransportPair;
  readonly #limitMs: number;

  private constructor(ends: readonly [TestedEnd, TestedEnd], transports: TransportPair, limitMs: number) {
    this.#ends = ends;
    this.#transports = transports;
    this.#limitMs = limitMs;
  }

  static async make(make: TransportMaker, { limitMs = DEFAULT_TIMEOUT_MS }: ContractOptions): Promise<TestedPair> {
    const ends = [new TestedEnd(), new TestedEnd()] as const;
    return new TestedPair(ends, await make(ends), limitMs);
  }

  /** Polls until `holds` is true. Fails on a violation or timeout. `condition` describes the wait in the error. */
  async until(condition: string, holds: () => boolean): Promise<void> {
    const limit = performance.now() + this.#limitMs;
    while (!holds()) {
      this.checkEvents();
      must(performance.now() < limit, `the time limit passed before ${condition}`);
      await this.#transports.pass();
    }
    this.checkEvents();
  }

  /** Fails if a violation has occurred. */
  checkEvents(): void {
    for (const { violation } of this.#ends) must(violation === undefined, violation ?? '');
  }

  /** Dials a new link, and waits until both sides have reported it. */
  async link(): Promise<Link> {
    const before = this.#ends.map(({ links }) => links.size) as [number, number];
    this.#transports.dial();
    const isNew = ({ links }: TestedEnd, side: number): boolean => links.size > (before[side] as number);
    await this.until('both ends were notified of a new link', () => this.#ends.every(isNew));
    // A Map keeps its insertion order, so each side's new link follows the links that it had before.
    return this.#ends.map(({ links }, side) => [...links.keys()][before[side] as number]) as [number, number];
  }

  observed(side: Side, link: Link): Observed {
    return this.#ends[side].links.get(link[side]) as Observed;
  }

  send(side: Side, link: Link, bytes: Uint8Array): void {
    this.#call(side, (transport) => transport.send(link[side], bytes));
  }

  close(side: Side, link: Link): void {
    this.#call(side, (transport) => transport.close(link[side], 'PEER_LEFT', 'a check'));
  }

  sever(): void {
    this.#transports.sever();
  }

  /** Waits until all messages have arrived, and compares them. */
  async expectMessages(side: Side, link: Link, sent: readonly Uint8Array[]): Promise<void> {
    const { received } = this.observed(side, link);
    await this.until(`all ${sent.length} messages arrived`, () => received.length >= sent.length);
    this.expectPrefix(side, link, sent);
    must(received.length === sent.length, 'a message arrives that was not sent');
  }

  /** Checks that the received messages are the first ones that were sent. */
  expectPrefix(side: Side, link: Link, sent: readonly Uint8Array[]): void {
    const { received } = this.observed(side, link);
    must(received.length <= sent.length, 'more messages arrive than were sent');
    const wrong = received.findIndex((bytes, i) => Buffer.compare(bytes, sent[i] as Uint8Array) !== 0);
    must(wrong < 0, `message ${wrong} differs from the one that was sent`);
  }

  async waitForEnd(link: Link): Promise<void> {
    const isClosed = (): boolean => this.observed(0, link).closed && this.observed(1, link).closed;
    await this.until('both ends were notified of the end of a link', isClosed);
  }

  /** Exchanges further messages, so that everything in transit has had time to arrive. */
  async exchangeMessages(link: Link): Promise<void> {
    for (const side of [0, 1, 0, 1] as const) {
      const otherSide = side === 0 ? 1 : 0;
      const { received } = this.observed(otherSide, link);
      const before = received.length;
      this.send(side, link, Uint8Array.of(side));
      await this.until('a message arrived', () => received.length > before);
    }
  }

  async dispose(): Promise<void> {
    await this.#transports.dispose();
  }

  #call(side: Side, work: (transport: Transport) => void): void {
    for (const end of this.#ends) end.isInCall = true;
    try {
      work(this.#transports.ends[side]);
    } finally {
      for (const end of this.#ends) end.isInCall = false;
    }
  }
}

/**
 * Returns `count` messages with deterministic content. The last message is large. The other sizes include the
 * boundaries at which the length field of a WebSocket frame grows (126 and 65,536).
 */
function messages({ seed, count }: { readonly seed: number; readonly count: number }): Uint8Array[] {
  const random = Random.seeded(seed);
  return Array.from({ length: count }, (_, i) => {
    const size = i === count - 1 ? LARGE_BYTES : random.pick([1, 10, 125, 126, 1000, 65_535, 65_536, 70_000]);
    const bytes = new Uint8Array(size);
    for (let at = 0; at < size; at++) bytes[at] = seed + i * 7 + at * 13 + (at >>> 8);
    return bytes;
  });
}

async function checkMessages(pair: TestedPair): Promise<void> {
  const link = await pair.link();
  const [outgoing, incoming] = [messages({ seed: 1, count: 60 }), messages({ seed: 2, count: 60 })];
  for (const [i, bytes] of outgoing.entries()) {
    pair.send(0, link, bytes.slice());
    pair.send(1, link, (incoming[i] as Uint8Array).slice());
  }
  await pair.expectMessages(1, link, outgoing);
  await pair.expectMessages(0, link, incoming);
}

/** Sends on three links and closes the middle one. The other two must stay open and deliver all messages. */
async function checkIndependence(pair: TestedPair): Promise<void> {
  const links = [await pair.link(), await pair.link(), await pair.link()] as const;
  const count = 20;
  const flows = links.map((link, seed) => ({ link, sent: messages({ seed, count }) }));
  for (let i = 0; i < count; i++)
    for (const { link, sent } of flows) pair.send(0, link, (sent[i] as Uint8Array).slice());
  const [, middle] = links;
  pair.close(1, middle);
  const others = flows.filter(({ link }) => link !== middle);
  for (const { link, sent } of others) await pair.expectMessages(1, link, sent);
  for (const { link } of others) must(!pair.observed(0, link).closed, 'closing a link also closes another one');
}

/** The side `by` sends messages and closes the link at once. All messages must still arrive. */
async function checkClose(pair: TestedPair, by: Side): Promise<void> {
  const link = await pair.link();
  const sent = messages({ seed: 3, count: 40 });
  for (const bytes of sent) pair.send(by, link, bytes.slice());
  pair.close(by, link);
  await pair.waitForEnd(link);
  await pair.expectMessages(by === 0 ? 1 : 0, link, sent);
}

/** `send` and `close` must be no-ops for a closed link, and for a link number that never existed. */
async function checkClosedLink(pair: TestedPair): Promise<void> {
  const [other, link] = [await pair.link(), await pair.link()];
  pair.close(0, link);
  await pair.waitForEnd(link);
  for (const side of [0, 1] as const) {
    for (const ended of [link, [UNUSED_LINK, UNUSED_LINK] as const]) {
      pair.send(side, ended, Uint8Array.of(1));
      pair.close(side, ended);
    }
  }
  await pair.exchangeMessages(other);
  must(
    [...pair.observed(0, link).received, ...pair.observed(1, link).received].length === 0,
    'a closed link delivers a message',
  );
  must(!pair.observed(0, other).closed, 'closing a link also closes another one');
}

async function checkLostConnection(pair: TestedPair): Promise<void> {
  const link = await pair.link();
  const sent = messages({ seed: 4, count: 40 });
  for (const bytes of sent) pair.send(0, link, bytes.slice());
  await pair.until('a message arrived', () => pair.observed(1, link).received.length > 0);
  pair.sever();
  await pair.waitForEnd(link);
  pair.expectPrefix(1, link, sent);
}

async function checkBackpressure(pair: TestedPair): Promise<void> {
  const link = await pair.link();
  const count = FLOOD_BYTES / FLOOD_MESSAGE_BYTES;
  const sent = Array.from({ length: count }, (_, i) => new Uint8Array(FLOOD_MESSAGE_BYTES).fill(i));
  for (const bytes of sent) pair.send(0, link, bytes.slice());
  await pair.expectMessages(1, link, sent);
  await pair.until('the sender was notified that it may continue', () => pair.observed(0, link).writable);
}

/** Returns the tests. Each `Clause` is one named test, which calls `make` for a new pair of transports. */
export function transportContract(make: TransportMaker, options: ContractOptions = {}): Clause[] {
  const newPair = (): Promise<TestedPair> => TestedPair.make(make, options);
  const checkOpen = async (pair: TestedPair): Promise<void> => {
    const link = await pair.link();
    must(
      pair.observed(0, link).dialled && !pair.observed(1, link).dialled,
      'exactly one end must be the dialler of a link',
    );
    await pair.exchangeMessages(link);
  };
  return [
    clause('both ends are notified of a new link, which one of them dialled', newPair, checkOpen),
    clause(
      'messages arrive complete, once and in order in both directions, and their bytes do not change later',
      newPair,
      checkMessages,
    ),
    clause('links between the same ends are independent', newPair, checkIndependence),
    clause('messages sent before the dialler closes a link arrive before the end of the link', newPair, (pair) =>
      checkClose(pair, 0),
    ),
    clause('messages sent before the other end closes a link arrive before the end of the link', newPair, (pair) =>
      checkClose(pair, 1),
    ),
    clause('a closed link delivers nothing, and calls with its number have no effect', newPair, checkClosedLink),
    clause(
      'both ends notice a lost connection, after receiving a prefix of the messages',
      newPair,
      checkLostConnection,
    ),
    clause(
      'a flood of messages arrives, and a sender that had to wait is notified when it may continue',
      newPair,
      checkBackpressure,
    ),
  ];
}
