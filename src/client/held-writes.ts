/**
 * Keeps a client's order behind a write that the SDK may repeat, because its node lacks rights (rights-retry.ts). A
 * repetition is a new write to the node, so the client's later writes would overtake it.
 *
 * Example: a transaction debits a balance and stores a phone call, and the client deletes that call without waiting.
 * The deletion is *held* until the node has executed the transaction, or the SDK has given up.
 *
 * A write is held only behind a write with which it does not commute: both concern the same key, or the same element
 * of a map or set, and they are not both additions. So deposits and further debits never wait for a debit. A held write
 * holds later writes in the same way, and the reads that must see it. Appends have an order, so an append also waits
 * until the held appends to its key are sent. A debit waits likewise for held deposits, without which it could be refused.
 * An addition with a `ttl` or `expireAt` also writes the expiry, so it commutes only with additions that give the same.
 *
 * Invariant: a write is not repeated after a write that was held behind it has been sent.
 * Cost: a look-up for each key of a write, while a change of a bounded counter is unanswered.
 */
import { MerganserError } from '../base/error.js';
import type { ExpiryOptions } from '../base/expiry-time.js';
import { effectOf, Op, typeOf } from '../protocol/methods.js';
import { operationOf } from '../protocol/operation-codec.js';
import type { Operation } from '../protocol/operands.js';
import { type CallOptions, limitCall, type SendOptions } from './call-options.js';
import { pause } from './pause.js';
import { type Debit, RightsRequests } from './rights-requests.js';
import type { Session } from './session.js';
import { STORE_TARGET, type Target } from './target.js';

type Sink = Pick<Session, 'read' | 'write' | 'durable' | 'longWrites'> &
  Partial<Pick<Session, 'user' | 'limits' | 'queuedCount' | 'isConnected' | 'hasParkedWrites'>> & {
    heldWrites?: HeldWrites;
  };

/**
 * A key, an element or an expiry that a write concerns, and whether it commutes there with other additions. An addition
 * with `expiry` commutes only with those that have the same.
 */
export type Use = readonly [place: string, isAddition: boolean, role?: Role | undefined, expiry?: string | undefined];

/** The additions whose order of sending matters. */
type Role = 'append' | 'deposit' | 'debit';

/** Sends one attempt of a write in its turn. */
export type Attempt = <R>(send: () => Promise<R>) => Promise<R>;

const ADDITIONS: ReadonlySet<number> = /* @__PURE__ */ additions();

/** Precedes a key in the place of its expiry. No key begins like this. */
const EXPIRY_OF = '\0';

function roleOf(code: number): Role | undefined {
  const { bounded, list, log, stream } = Op;
  if (code === bounded.decrement) return 'debit';
  if (code === bounded.increment || code === bounded.lowerMin) return 'deposit';
  const isAppend = code === list.append || code === list.prepend || code === log.append || code === stream.append;
  return isAppend ? 'append' : undefined;
}

/** The place that stands for the order of the appends to a key, or of its deposits and debits. */
function endOf(key: string): string {
  return `${key}\0`;
}

function additions(): Set<number> {
  const { bounded, counter, list, log, map, peak, quantiles, register, set, sorted, stream, top, unique, window } = Op;
  return new Set([
    ...[bounded, counter, map, register, sorted].map(({ increment }) => increment),
    ...[map, quantiles, set, top, unique, window].map(({ add }) => add),
    ...[list, log, stream].map(({ append }) => append),
    bounded.decrement,
    bounded.raiseMax,
    bounded.lowerMin,
    bounded.recover,
    bounded.recoverUp,
    list.prepend,
    log.raiseCap,
    peak.report,
  ]);
}

/** To its key as a whole, a write to one element is an addition. */
export function usesOf(
  { key }: Target,
  { code, name, value }: Operation,
  { ttl, expireAt }: ExpiryOptions = {},
): Use[] {
  const expiry = ttl === undefined && expireAt === undefined ? undefined : `${ttl} ${expireAt}`;
  const ofExpiry: Use = [EXPIRY_OF + key, true, undefined, expiry];
  const type = typeOf(code);
  const hasElements = type === 'map' || type === 'set' || type === 'sorted';
  if (!hasElements || effectOf(code) === 'delete' || code === Op.map.assign)
    return ADDITIONS.has(code) ? [[key, true, roleOf(code)], ofExpiry] : [[key, false]];
  // The operand `element` travels in `value`.
  const element = name === '' && typeof value === 'string' ? value : name;
  return [[key, true], [`${key}\0${element}`, ADDITIONS.has(code)], ofExpiry];
}

/** Whether the node can refuse this write for a lack of rights. */
export function needsRights({ code }: Operation): boolean {
  return code === Op.bounded.increment || code === Op.bounded.decrement;
}

/** A write that is held or may be repeated, or a read that is held. */
class Turn {
  readonly uses: readonly Use[];
  /** The number of turns that it waits for. */
  blockers = 0;
  /** The turns that wait for it, in the order of their calls. */
  readonly followers: Turn[] = [];
  /** Called when it waits no longer. */
  start: (() => void) | undefined;
  onFollower: (() => void) | undefined;
  /** Whether it holds nothing back, once its blockers are gone. */
  isOver = false;

  constructor(uses: readonly Use[]) {
    this.uses = uses;
  }
}

/** The open turns of a key or element: the last that is no addition, and the additions since. */
interface Place {
  last: Turn | undefined;
  readonly additions: Set<Turn>;
  /** The expiry that all the additions give, if they agree. */
  expiry: string | undefined;
}

export function heldWritesOf(sink: Sink): HeldWrites {
  return (sink.heldWrites ??= new HeldWrites(sink));
}

export class HeldWrites {
  readonly #sink: Sink;
  readonly #places = new Map<string, Place>();
  readonly #held = new Set<Turn>();
  readonly #requests: RightsRequests;
  /** The number of held calls, including reads. */
  #waiting = 0;
  /** How many held calls have been let go. It grows as long as they make progress. */
  released = 0;

  constructor(sink: Sink) {
    this.#sink = sink;
    this.#requests = new RightsRequests(sink);
  }

  /** Whether any call may have to wait. */
  get isBusy(): boolean {
    return this.#places.size > 0;
  }

  /** Sends a write that is not repeated. Errors: those of `send`; QUEUE_FULL; TIMEOUT and the signal's reason while it is held. */
  write<R>(uses: readonly Use[], options: SendOptions | undefined, send: () => Promise<R>): Promise<R> {
    const blockers = this.#blockersOf(uses);
    return blockers.size === 0 ? send() : this.#sendInTurn(this.#enter(uses, blockers), options, send, true);
  }

  /** Sends a read after the held writes to its key. The store stands for all keys. */
  read<R>({ key }: Target, options: CallOptions | undefined, send: () => Promise<R>): Promise<R> {
    if (this.#held.size === 0) return send();
    return this.#sendAfterHeld((place) => key === STORE_TARGET.key || place === key, options, send);
  }

  /** Sends the `take` of a collection after the held writes to its documents. */
  take<R>({ key }: Target, options: CallOptions | undefined, send: () => Promise<R>): Promise<R> {
    return this.#sendAfterHeld((place) => place.startsWith(`${key}:`), options, send);
  }

  #sendAfterHeld<R>(
    concerns: (place: string) => boolean,
    options: CallOptions | undefined,
    send: () => Promise<R>,
  ): Promise<R> {
    const blockers = new Set([...this.#held].filter(({ uses }) => uses.some(([place]) => concerns(place))));
    return blockers.size === 0 ? send() : this.#sendInTurn(this.#enter([], blockers), options, send, true);
  }

  /**
   * Runs a write that may take several attempts. Errors: as `write`.
   * @param debits its changes that may lack rights; at least one
   */
  async repeatable<R>(
    debits: readonly Debit[],
    uses: readonly Use[],
    options: SendOptions,
    run: (attempt: Attempt) => Promise<R>,
  ): Promise<R> {
    const turn = this.#enter(uses, this.#blockersOf(uses));
    const isDurable = Boolean(options.durable ?? this.#sink.durable);
    const [requests, { key }] = [this.#requests, (debits[0] as Debit).target];
    const noteRefusal = (error: unknown): void => {
      if (error instanceof MerganserError && error.code === 'INSUFFICIENT_RIGHTS') requests.noteRefused(debits);
    };
    if (turn.blockers > 0) requests.noteHeld(debits);
    try {
      return await run((send) => {
        // The first node has executed it and then failed, and the next one has refused it.
        if (turn.isOver) throw new MerganserError('DISCONNECTED', 'the node was lost; the write may be done', true);
        const watched = (): ReturnType<typeof send> => {
          requests.noteSent(debits);
          const answer = send();
          answer.catch(noteRefusal);
          return isDurable ? this.#endOnceExecuted(turn, key, answer) : answer;
        };
        return turn.blockers === 0 ? watched() : this.#sendInTurn(turn, options, watched, false);
      });
    } finally {
      requests.forget(debits);
      this.#end(turn);
    }
  }

  /**
   * The answer to a durable write waits for a disk or another region, which must not delay later writes. A refusal comes
   * at once. So the write was executed if a later read is answered first.
   */
  #endOnceExecuted<R>(turn: Turn, key: string, answer: Promise<R>): Promise<R> {
    let isAnswered = false;
    const noteAnswer = (): void => {
      isAnswered = true;
      turn.onFollower = undefined;
    };
    answer.then(noteAnswer, noteAnswer);
    const probe = async (): Promise<void> => {
      turn.onFollower = undefined;
      const [read] = await Promise.allSettled([this.#sink.read(STORE_TARGET, operationOf(Op.store.ttl, [key]), {})]);
      // A refusal in the same message needs some microtasks to get here.
      await pause(0);
      if (isAnswered || this.#sink.hasParkedWrites === true) return;
      if (read.status === 'fulfilled' || read.reason?.code === 'NOT_ALLOWED') this.#end(turn);
    };
    if (turn.followers.length > 0) void probe();
    else turn.onFollower = () => void probe();
    return answer;
  }

  #blockersOf(uses: readonly Use[]): Set<Turn> {
    const blockers = new Set<Turn>();
    const addThoseOf = (name: string, isAddition: boolean): void => {
      const place = this.#places.get(name);
      if (place?.last !== undefined) blockers.add(place.last);
      if (!isAddition) for (const addition of place?.additions ?? []) blockers.add(addition);
    };
    for (const [name, isAddition, role, expiry] of uses) {
      // An addition that leaves the expiry alone waits for no other addition.
      if (name.startsWith(EXPIRY_OF) && expiry === undefined) continue;
      addThoseOf(name, isAddition && expiry === this.#places.get(name)?.expiry);
      if (role === 'append' || role === 'debit') addThoseOf(endOf(name), false);
    }
    return blockers;
  }

  #enter(uses: readonly Use[], blockers: ReadonlySet<Turn>): Turn {
    const { limits, queuedCount = 0 } = this.#sink;
    const count = this.#waiting + queuedCount;
    if (blockers.size > 0 && count >= (limits?.maxQueued ?? Infinity))
      throw new MerganserError('QUEUE_FULL', `${count} operations wait for an answer, or behind a debit`);
    return this.#addTurn(uses, blockers);
  }

  #addTurn(uses: readonly Use[], blockers: ReadonlySet<Turn>): Turn {
    // A turn that ends with the earlier additions stands for them, so that writes with the new expiry need not wait for each.
    for (const [name, , , expiry] of uses) {
      if (expiry === undefined || !this.#places.has(name) || this.#places.get(name)?.expiry === expiry) continue;
      const earlier = this.#blockersOf([[name, false, undefined, expiry]]);
      this.#addTurn([[name, false]], earlier).isOver = true;
      (this.#places.get(name) as Place).expiry = expiry;
    }
    const turn = new Turn(uses);
    turn.blockers = blockers.size;
    if (blockers.size > 0 && uses.length > 0) this.#held.add(turn);
    for (const blocker of blockers) {
      blocker.followers.push(turn);
      blocker.onFollower?.();
    }
    for (const [name, isAddition, , expiry] of uses) {
      const place = isAddition ? this.#places.get(name) : undefined;
      const additions = place?.additions ?? new Set<Turn>();
      if (isAddition) additions.add(turn);
      this.#places.set(name, { last: isAddition ? place?.last : turn, additions, expiry });
    }
    if (blockers.size === 0) return turn;
    // A second turn ends as soon as the write is sent. If later appends waited for its answer, they would never catch up.
    // A debit stands for the deposits before it, so that the next one need not wait for each.
    const ends = uses
      .filter(([name, , role]) => (role === 'debit' ? this.#places.has(endOf(name)) : role !== undefined))
      .map(([name, , role]): Use => [endOf(name), role === 'deposit']);
    if (ends.length > 0) this.#addTurn(ends, blockers).isOver = true;
    return turn;
  }

  /** @param isLastAttempt whether the turn ends with the sending */
  #sendInTurn<R>(turn: Turn, limits: SendOptions = {}, send: () => Promise<R>, isLastAttempt: boolean): Promise<R> {
    const sink = this.#sink;
    const change = sink.user?.lastChange;
    turn.isOver = isLastAttempt;
    const answer = new Promise<R>((resolve, reject) => {
      // A signal that is aborted already fails the call before `limit` returns.
      let stop: (() => void) | undefined;
      const leave = (): void => {
        turn.start = undefined;
        this.#waiting--;
        stop?.();
      };
      const fail = (error: unknown): void => {
        leave();
        reject(error);
      };
      turn.start = (): void => {
        leave();
        // The write belongs to the user who has made it.
        if (sink.user?.lastChange !== change) return reject(sink.user?.lastChange);
        resolve((async () => send())());
      };
      const timeout = limits.timeout ?? sink.limits?.[(limits.durable ?? sink.durable) ? 'durableTimeout' : 'timeout'];
      const limit = (): (() => void) => limitCall({ timeout, signal: limits.signal }, timeOut, fail);
      // With a connection, the earlier writes make progress or give up, so the default timeout ends no wait.
      const timeOut = (ms: number): void => {
        const isConnected = sink.isConnected?.() !== false;
        if (isConnected && limits.timeout === undefined) return void (stop = limit());
        const cause = isConnected ? 'an earlier write to the key waits for rights' : 'no node could be reached';
        fail(new MerganserError('TIMEOUT', `not sent within ${ms} ms: ${cause}`));
      };
      this.#waiting++;
      stop = limit();
    });
    // `close` waits for it.
    const longWrites = (sink.longWrites ??= new Set()).add(answer);
    return answer.finally(() => longWrites.delete(answer));
  }

  /** Lets the followers of a turn go on, in their order. A held turn keeps its place, because they wait only for it. */
  #end(turn: Turn): void {
    turn.isOver = true;
    const ended = turn.blockers === 0 ? [turn] : [];
    for (const one of ended) {
      this.#leave(one);
      for (const follower of one.followers.splice(0)) {
        if (--follower.blockers > 0) continue;
        this.released++;
        follower.start?.();
        if (follower.isOver) ended.push(follower);
      }
    }
  }

  #leave(turn: Turn): void {
    this.#held.delete(turn);
    for (const [name] of turn.uses) {
      const place = this.#places.get(name);
      if (place === undefined) continue;
      if (place.last === turn) place.last = undefined;
      place.additions.delete(turn);
      if (place.last === undefined && place.additions.size === 0) this.#places.delete(name);
    }
  }
}
