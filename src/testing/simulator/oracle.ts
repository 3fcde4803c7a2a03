/**
 * Checks one replica against the *history*, the simulator's record of all operations. A *dot* is the sequence number of
 * an operation. The *model* of a data type computes the correct value from a list of operations.
 *
 * A failure message begins with the violated property. checks.ts lists all ten properties; this file checks five:
 *
 *   P1   the replica shows the model's result for exactly the transactions that its version vector covers
 *   P2   the version vector never ends within a transaction
 *   P3   the version vector never covers a transaction without all writes that its author had seen
 *   P6   every dot was issued exactly once
 *   P10  the node never overestimates which writes its peers have
 *
 * Example: the version vector of a replica covers three operations on a counter: two increments by 1 and 2, and a reset
 * that had seen only the first one. The replica must show 2.
 *
 * A *process* is one incarnation (run) of a simulated node, and `process.release` is the version of the code that it
 * runs. Each data type has two test adapters: `subjectOf(type)` has its model, and `onStoreOf(type)` describes how its
 * keys appear in a store.
 */
import { isDeepStrictEqual } from 'node:util';
import { NEVER } from '../../base/expiry-time.js';
import type { TypeName } from '../../crdt/crdt.js';
import { typeOfName } from '../../crdt/registry.js';
import type { Event } from '../models/event.js';
import type { Subject } from '../subject.js';
import { onStoreOf, subjectOfElement, subjectOf } from '../subjects.js';
import type { CellHistory, History, ProcessRecord } from './history.js';
import type { Plan } from './plan.js';
import { NAMES, type Process } from './process.js';

/**
 * Checks P1, P2, P3 and P6, and returns a failure message or undefined. Also records the replica's version vector in
 * `history.everCovered`, from which `checkCovered` learns which writes each node has ever had.
 */
export function checkReplica(process: Process, history: History, plan: Plan): string | undefined {
  // The last visible dot of each incarnation, by its number in the history.
  const seen = process.seen();
  if (seen === undefined) return `P6: ${process.title} covers dots of an incarnation that never existed`;
  for (let id = 0; id < seen.length; id++) {
    const { node, incarnation, transactionEnds } = history.processes[id] as ProcessRecord;
    // `transactionEnds` maps the last dot of each transaction to its commit. `context` is the author's version vector.
    const newest = transactionEnds.get(seen[id] as number);
    if (newest === undefined) {
      return `P2: ${process.title} covers ${node}@${incarnation} up to ${seen[id]}, which is the middle of a transaction`;
    }
    const lacksDependency = newest.context.some((dot, other) => other !== id && dot > (seen[other] ?? 0));
    if (lacksDependency) {
      return `P3: ${process.title} covers ${node}@${incarnation} up to ${seen[id]} but not the writes that it had seen`;
    }
  }
  history.noteCovered(process.name, seen);
  return new ReplicaCheck(process, history, seen).run(plan);
}

/** P10: the process does not report its last write (`store.dot`) in more regions than have ever received it. */
export function checkCovered(process: Process, history: History, { regions }: Plan): string | undefined {
  const { index, title, id, store, replicator } = process;
  const regionsWithWrite = new Set<string>();
  for (const [node, had] of history.everCovered)
    if ((had[id] ?? 0) >= store.dot) regionsWithWrite.add(regions[NAMES.indexOf(node)] ?? '');
  regionsWithWrite.delete(regions[index] as string);
  const claimed = replicator.countRegionsCovering(store.dot);
  // `since` is the dot at which this process started.
  const hasNotWritten = store.dot === (history.processes[id] as ProcessRecord).since;
  if (claimed <= regionsWithWrite.size || hasNotWritten) return undefined;
  return `P10: ${title} reports its write ${store.dot} in ${claimed} regions; ${regionsWithWrite.size} ever had it`;
}

/**
 * P10: a running peer really has every write that this process believes it has acknowledged. Otherwise this process
 * could drop a tombstone that the peer still needs.
 */
export function checkAcknowledged(process: Process, processes: readonly Process[]): string | undefined {
  const { actors } = process.store.replica;
  for (const { node, incarnation, acknowledged } of process.replicator.membership.members.others()) {
    const peer = processes.find(({ name, store }) => name === node && store.replica.incarnation === incarnation);
    if (peer === undefined || !peer.alive) continue;
    const theirs = peer.store.replica;
    // Actor numbers are local to a replica, so look the actor up by name at the peer.
    const lastDotAtPeer = (actor: number): number => {
      const same = theirs.actors.actorNamed(actors.get(actor));
      return same === undefined ? 0 : theirs.vv.get(same);
    };
    if (acknowledged.dots.some((dot, actor) => dot > 0 && dot > lastDotAtPeer(actor)))
      return `P10: ${process.title} counts writes as acknowledged that ${peer.title} lacks`;
  }
  return undefined;
}

/** A key that exists according to its model. */
interface ExpectedKey {
  readonly type: TypeName;
  readonly expected: unknown;
  readonly deadlines: readonly number[];
}

/** P1: compares the values, the list of keys and the type conflicts of one replica with those of the models. */
class ReplicaCheck {
  readonly #process: Process;
  readonly #history: History;
  /** The replica's version vector: the last visible dot of each incarnation in `history.processes`. */
  readonly #seen: readonly number[];
  /** By type and name of a key: the histories of its cells. A set has one for each element. */
  readonly #cells = new Map<string, CellHistory[]>();

  constructor(process: Process, history: History, seen: readonly number[]) {
    this.#process = process;
    this.#history = history;
    this.#seen = seen;
    for (const cell of history.cells.values()) {
      const id = `${cell.type} ${cell.key}`;
      const cells = this.#cells.get(id);
      if (cells === undefined) this.#cells.set(id, [cell]);
      else cells.push(cell);
    }
  }

  /** Returns a message for the first mismatch, or undefined. */
  run(plan: Plan): string | undefined {
    const { store, title } = this.#process;
    // Recomputed below. While this flag is set, the simulator checks the replica even if no write has changed it.
    this.#process.hasExpiringKeys = false;
    // Access every key first, which hides it if it has expired. Otherwise `store.keys()` could still list it.
    for (const { name } of plan.keys) store.type(name);
    // The existing keys, by name. A name has several keys if regions have concurrently created it with different types.
    const live = new Map<string, ExpectedKey[]>();
    for (const { type, name } of plan.keys) {
      const shown = this.#process.shownValue(type, name);
      const { expected, exists } = this.#expectedKey(type, name);
      if (!isDeepStrictEqual(shown, expected))
        return `P1: ${title} shows ${type} ${name} = ${text(shown)}; the model has ${text(expected)}`;
      if (!exists) continue;
      const deadlines = this.#allowedDeadlines(type, name);
      if (deadlines.some((time) => time !== NEVER)) this.#process.hasExpiringKeys = true;
      if (this.#hasExpired(plan, type, name, deadlines)) continue;
      live.set(name, [...(live.get(name) ?? []), { type, expected, deadlines }]);
    }
    let problem = this.#checkListing(live);
    for (const { name } of plan.keys) problem ??= this.#checkName(plan, name, live.get(name) ?? []);
    return problem;
  }

  #checkListing(live: ReadonlyMap<string, readonly ExpectedKey[]>): string | undefined {
    const { store, title } = this.#process;
    const names = [...live.keys()].sort();
    if (!isDeepStrictEqual(store.keys(), names))
      return `P1: ${title} lists the keys ${text(store.keys())}, not ${text(names)}`;
    const size = [...live.values()].flat().length;
    return store.size === size ? undefined : `P1: ${title} counts ${store.size} keys, not ${size}`;
  }

  /**
   * Checks the type and value that the public API returns for a name. If the name exists with several types, readers
   * must see the register or, without a register, the type with the lowest numeric tag.
   */
  #checkName(plan: Plan, name: string, keys: readonly ExpectedKey[]): string | undefined {
    const { store, title } = this.#process;
    const rank = ({ type }: ExpectedKey): number => (type === 'register' ? 0 : tagOf(type));
    const [winner] = keys.toSorted((a, b) => rank(a) - rank(b));
    if (store.type(name) !== winner?.type)
      return `P1: ${title} reads ${name} as a ${store.type(name)}, not ${winner?.type}`;
    const isContested = keys.length > 1;
    if (store.conflicts.has(name) !== isContested) return `P1: ${title} reports a wrong conflict over ${name}`;
    if (winner === undefined) return undefined;
    const { type, expected, deadlines } = winner;
    const deadline = Math.min(NEVER, store.replica.expiryIndex.clock.now() + (store.ttl(name) as number));
    // After a clock has jumped, a key's time to live no longer tells its deadline.
    if (!deadlines.includes(deadline) && !hasClockFaults(plan))
      return `P1: ${title} lets ${type} ${name} expire at ${deadline}; the model allows ${text(deadlines)}`;
    const shown = onStoreOf(type).value(store, name, expected);
    if (isDeepStrictEqual(shown, expected)) return undefined;
    return `P1: a reader at ${title} sees ${type} ${name} = ${text(shown)}, not ${text(expected)} (${store.dot})`;
  }

  /** The times at which the key may expire according to the model, or NEVER. */
  #allowedDeadlines(type: TypeName, name: string): readonly number[] {
    // A register contains its expiry. Other types have a cell of the type `expiry` under the same name.
    const source = onStoreOf(type).allowedDeadlines === undefined ? 'expiry' : type;
    const events = this.#cells.get(`${source} ${name}`)?.flatMap((cell) => this.#visibleEvents(cell)) ?? [];
    return onStoreOf(source).allowedDeadlines?.(events) ?? [NEVER];
  }

  /** Whether the key has expired by the replica's clock. */
  #hasExpired(plan: Plan, type: TypeName, name: string, deadlines: readonly number[]): boolean {
    const { store } = this.#process;
    if (deadlines.every((time) => time === NEVER)) return false;
    const isHidden = !this.#process.release.isLive(store, type, name);
    // After its clock jumps back, a replica needs a moment to show expired keys again. The clock then does not predict
    // whether a key is visible, so accept the replica's own answer in simulations with clock faults.
    if (hasClockFaults(plan)) return isHidden;
    const hasPassed = (time: number): boolean => time <= store.replica.expiryIndex.clock.now();
    return isHidden ? deadlines.some(hasPassed) : deadlines.every(hasPassed);
  }

  /** The value of a key according to the model, and whether the key exists. */
  #expectedKey(type: TypeName, name: string): { readonly expected: unknown; readonly exists: boolean } {
    const cells = this.#cells.get(`${type} ${name}`) ?? [];
    const { combineElements, exists, elementExists } = onStoreOf(type);
    const events = cells.flatMap((cell) => this.#visibleEvents(cell));
    // Only containers, such as sets, have `combineElements`. Their model is applied to each element separately.
    const expected =
      combineElements === undefined
        ? this.#runModel(subjectOf(type), events)
        : combineElements(new Map(cells.map((cell) => [cell.element as string, this.#expectedElement(type, cell)])));
    // The events name incarnations, but a restarted node can continue its earlier actor, and then overwrites that
    // actor's entries. So decide by actor, not by incarnation, whether the key exists.
    const actorOf = (id: number): number => (this.#history.processes[id] as ProcessRecord).actor;
    if (elementExists !== undefined)
      return { expected, exists: cells.some((cell) => elementExists(this.#visibleEvents(cell), actorOf)) };
    const byActor = events.map((event) => ({ ...event, actor: actorOf(event.actor) }));
    return { expected, exists: exists(expected, byActor) };
  }

  #expectedElement(type: TypeName, cell: CellHistory): unknown {
    return this.#runModel(subjectOfElement(type, cell.element as string), this.#visibleEvents(cell));
  }

  #runModel(subject: Subject<unknown>, events: readonly Event<unknown>[]): unknown {
    return subject.model(events, this.#history.order, this.#isHidden);
  }

  /** Whether the replica hides an incarnation's gauge shares and presences, because it considers it down or ended. */
  readonly #isHidden = (id: number): boolean => {
    const { release, store } = this.#process;
    const { node, incarnation } = this.#history.processes[id] as ProcessRecord;
    return release.hidden(store, node, incarnation);
  };

  /** The operations on a cell that the replica has received. */
  #visibleEvents(cell: CellHistory): Event<unknown>[] {
    return cell.events.filter(({ actor, dot }) => dot <= (this.#seen[actor] ?? 0));
  }
}

function hasClockFaults({ faults }: Plan): boolean {
  return faults.has('clock jump') || faults.has('clock refused');
}

function tagOf(type: TypeName): number {
  return typeOfName(type)?.tag ?? 0;
}

function text(value: unknown): string {
  return JSON.stringify(value);
}
