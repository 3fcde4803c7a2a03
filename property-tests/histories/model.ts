/**
 * What the manual promises for a key, as a function of its history. It gives exactly one result, unless a tolerance
 * (tolerances.ts) is granted for a write. The quotations are from docs/build/expiry.md, docs/build/collections.md and
 * docs/reference/ids.md.
 *
 * A *version* is what one execution has written to one field. A change *supersedes* a version that it has not seen, by
 * the two rules of "Overwrites and removals". A *life* of the key is known by the execution that has created it.
 */
import type { Shown } from './cluster.js';
import { type Effect, FIELDS, Order } from './effects.js';
import type { History } from './history.js';
import { MS_OF, type Setting, SKEW_MS } from './steps.js';
import type { Tolerance } from './tolerances.js';

export type Tolerates = (tolerance: Tolerance, write: Effect) => boolean;

const NOTHING: Shown = { fields: {}, ttl: undefined };

export class Model {
  readonly #effects: readonly Effect[];
  readonly #order: Order;
  readonly #setting: Setting;
  readonly #now: number;
  readonly #tolerates: Tolerates;

  /** @param now the true time at which the key is read */
  constructor(history: History, effects: readonly Effect[], now: number, tolerates: Tolerates) {
    const findsExpired = ({ verb, found, past, time }: Effect): boolean =>
      verb === 'deletes' && found.ttl === undefined && effects.some((one) => past.has(one) && hasPassed(one, time));
    this.#effects = effects.filter((one) => !(findsExpired(one) && tolerates('extended elsewhere', one)));
    this.#order = new Order(history, this.#effects);
    this.#setting = history.setting;
    this.#now = now;
    this.#tolerates = tolerates;
  }

  get result(): Shown {
    const deadlines = this.#deadlines();
    const remains = (write: Effect): boolean => !this.#hasExpired(write, deadlines);
    const versions = FIELDS.map((field) => this.#versionsOf(field).filter(remains));
    const increments = this.#increments().filter(remains);
    const content = [...new Set([...versions.flat(), ...increments])];
    if (content.length === 0) return NOTHING;
    const deadline = this.#deadlineOf(content, deadlines);
    if (deadline !== undefined && hasPassed(deadline, this.#now)) return NOTHING;
    const fields: Record<string, unknown> = {};
    for (const [i, field] of FIELDS.entries())
      if (versions[i]!.length > 0) fields[field] = this.#latestOf(versions[i]!).assigned[field];
    if (increments.length > 0) fields.holds = increments.filter((one) => !this.#isDuplicate(one)).length;
    return { fields, ttl: deadline?.ttl ?? 'never' };
  }

  // Values.

  /** "A value stays until somebody removes or replaces it." Whoever creates the key anew removes all that had expired. */
  #versionsOf(field: string): Effect[] {
    const changes = this.#effects.filter((one) => writes(one, field) || removes(one, field));
    const isSeen = (one: Effect): boolean =>
      this.#effects.some((other) => other.past.has(one) && (other.isCreation || changes.includes(other)));
    const isSuperseded = (one: Effect): boolean =>
      changes.some((change) => this.#supersedes(change, one) && !this.#isUpdateOfDeleted(change));
    return changes.filter(
      (one) => field in one.assigned && !isSeen(one) && !isSuperseded(one) && !this.#isUpdateOfDeleted(one),
    );
  }

  /** A client's change "replaces its own earlier writes", and "two executions of one write count as one write". */
  #supersedes(change: Effect, version: Effect): boolean {
    const order = this.#order;
    if (change.name === version.name) return false;
    const executions = order.executionsOf(version);
    const isOwn = executions.some((one) => order.isOwnEarlier(one, change));
    if (!isOwn && !executions.some((one) => change.past.has(one))) return false;
    if (order.precedes(change, version)) {
      // One server would have executed each write at its first attempt.
      const isLater = order.executionsOf(change)[0]!.time > executions[0]!.time;
      if (change.verb !== 'deletes' && !this.#isLeft(change)) return false;
      if (!isLater) return change.verb !== 'deletes' && this.#tolerates('opposite orders', change);
    }
    return !this.#mayStay(version, change, isOwn);
  }

  /** Whether an execution of the change is left that no duplicate of an earlier write has overwritten. */
  #isLeft(change: Effect): boolean {
    const replacers = this.#effects.filter((one) => one.verb !== 'deletes' && this.#order.precedes(one, change));
    return this.#order.executionsOf(change).some((one) => !replacers.some(({ past }) => past.has(one)));
  }

  /** "If the nodes cannot be sure that a rule applies, they keep the value." */
  #mayStay(version: Effect, change: Effect, isOwn: boolean): boolean {
    const [effects, order, tolerates] = [this.#effects, this.#order, this.#tolerates];
    const isRenewed = effects.some(({ ttl, verb, past }) => ttl !== undefined && verb !== 'sets' && past.has(version));
    const elsewhere = [change, ...order.executionsOf(version).filter((one) => one !== version)];
    const mayHaveExpired = effects.some(
      (one) => hasPassed(one, this.#now) && elsewhere.some((other) => one === other || one.past.has(other)),
    );
    const isResent = !isOwn && version.write.id === undefined && version.ttl !== 'never';
    return (
      (order.isInCycle(version) && tolerates('opposite orders', version)) ||
      (isRenewed && tolerates('renewed elsewhere', version)) ||
      (mayHaveExpired && tolerates('may have expired', version)) ||
      (isResent && tolerates('resent without an id', version))
    );
  }

  /** "Of each field, the later write wins." */
  #latestOf(versions: readonly Effect[]): Effect {
    const [latest, ...others] = versions.toSorted((a, b) => b.timestamp - a.timestamp) as [Effect, ...Effect[]];
    const [fast] = this.#setting.nodes;
    const isClose = (one: Effect): boolean =>
      one.node !== fast && latest.node !== fast && Math.abs(one.time - latest.time) < SKEW_MS;
    return others.find((one) => isClose(one) && this.#tolerates('close timestamps', one)) ?? latest;
  }

  /** "A deletion wins over an `update`", if it has removed the document that the update has found. */
  #isUpdateOfDeleted(update: Effect): boolean {
    if (update.verb !== 'updates') return false;
    const sets = this.#effects.filter((one) => (one.verb === 'sets' || one.isCreation) && update.past.has(one));
    // After its own deletion, a client can update only a document that exists again.
    const existsAgain = (deletion: Effect): boolean =>
      this.#order.isOwnEarlier(deletion, update) &&
      this.#effects.some((one) =>
        one.verb === 'sets'
          ? !this.#isDeleted(one)
          : one.verb === 'increments' && update.past.has(one) && this.#order.isOwnEarlier(deletion, one),
      );
    const isConcurrent = (one: Effect): boolean => !update.past.has(one) && !existsAgain(one);
    const deletions = this.#deletions.filter((one) => isConcurrent(one) && sets.every((set) => this.#ends(one, set)));
    if (deletions.length === 0) return false;
    const lacksSet = deletions.every(({ past }) => sets.some((set) => !past.has(set)));
    return !(lacksSet && this.#tolerates('fragment', update));
  }

  get #deletions(): Effect[] {
    return this.#effects.filter(({ verb }) => verb === 'deletes');
  }

  #ends(deletion: Effect, one: Effect): boolean {
    return deletion.past.has(one) || this.#supersedes(deletion, one);
  }

  // Increments.

  /** A removal takes only the increments that it has seen. */
  #increments(): Effect[] {
    const removals = this.#effects.filter(({ verb, isCreation }) => ['sets', 'deletes'].includes(verb) || isCreation);
    return this.#effects.filter((one) => one.verb === 'increments' && !removals.some(({ past }) => past.has(one)));
  }

  /** "The later write is undone": "its amount is subtracted", which leaves the field. */
  #isDuplicate(one: Effect): boolean {
    const timeOf = ({ write, time, timestamp }: Effect): number => (write.id === undefined ? time : timestamp);
    return this.#order.executionsOf(one).some((twin) => timeOf(twin) < timeOf(one));
  }

  // Deadlines.

  /** Those that no other has replaced. A life that was deleted again has no effect on the survivors of an earlier one. */
  #deadlines(): Effect[] {
    const all = this.#effects.filter(({ ttl }) => ttl !== undefined);
    const isLater = (one: Effect): boolean =>
      all.some((other) => endOf(one) > endOf(other) && (one.ttl !== other.ttl || hasPassed(other, this.#now)));
    const replaces = (other: Effect, one: Effect): boolean =>
      (sharesLife(one, other) || !this.#isDeleted(other)) &&
      (other.past.has(one) ||
        (this.#supersedes(other, one) && !(isLater(one) && this.#tolerates('later deadline', one))));
    return all.filter((one) => !all.some((other) => replaces(other, one)));
  }

  /** "An expired key does not come back when a region reconnects", unless another region has extended this life. */
  #hasExpired(write: Effect, deadlines: readonly Effect[]): boolean {
    const own = deadlines.filter((one) => sharesLife(one, write) || one.past.has(write));
    const lasting = own.filter((one) => !hasPassed(one, this.#now));
    if (lasting.length === 0) return own.length > 0;
    // Its node may have removed it before a renewal of a twin, or of a concurrent creation, has arrived.
    const missesIt = ({ past, lives, found, time }: Effect): boolean =>
      past.has(write)
        ? hasPassed(write, time) && found.fields.state !== write.assigned.state
        : !lives.some((life) => write.lives.includes(life));
    return hasPassed(write, this.#now) && lasting.every(missesIt) && this.#tolerates('may have expired', write);
  }

  #isDeleted(one: Effect): boolean {
    return this.#deletions.some((deletion) => this.#ends(deletion, one));
  }

  /** "The latest time wins", and "a write that survives a concurrent deletion keeps the key's expiry". */
  #deadlineOf(content: readonly Effect[], deadlines: readonly Effect[]): Effect | undefined {
    const isAnew = ({ verb, past }: Effect): boolean =>
      verb === 'increments' && [...past].some(({ write }) => write.ttl !== undefined);
    const lives = content.flatMap((one) => one.lives);
    const isUnclear = (deadline: Effect): boolean =>
      lives.some((life) => isAnew(life) && !sharesLife(life, deadline) && this.#tolerates('unclear life', life));
    const current = deadlines.filter(
      (one) => !content.some((write) => this.#isOfEarlierLife(one, write)) && !(one.ttl !== 'never' && isUnclear(one)),
    );
    const undeleted = current.filter((one) => !this.#isDeleted(one));
    const rivals =
      undeleted.length > 0 ? undeleted : current.filter((one) => content.some((write) => sharesLife(one, write)));
    const yields = (one: Effect): boolean =>
      one.verb === 'sets' &&
      one.ttl === 'never' &&
      this.#setting.type !== 'register' &&
      rivals.some((other) => other.ttl !== 'never' && areCreatedConcurrently(one, other)) &&
      this.#tolerates('created concurrently', one);
    return rivals.filter((one) => !yields(one)).toSorted((a, b) => endOf(b) - endOf(a) || 0)[0];
  }

  /** "A key ends only at a time that somebody gave to this life of the key." */
  #isOfEarlierLife(deadline: Effect, write: Effect): boolean {
    if (deadline === write) return false;
    // "An SDK client that deletes a key and writes it again gets a new key, also across a failover."
    const isOwnEarlier = (one: Effect): boolean =>
      this.#order.isOwnEarlier(one, write) && (write.isCreation || !write.past.has(one));
    if (this.#deletions.some((one) => isOwnEarlier(one) && this.#ends(one, deadline))) return true;
    if (sharesLife(deadline, write)) return false;
    if (write.lives.some(({ time }) => hasPassed(deadline, time))) return true;
    // A `set` that survives belongs to the key that it merges with.
    if (deadline.verb === 'sets' && !this.#isDeleted(deadline)) return false;
    return write.lives.some(({ past }) => deadline.lives.every((life) => past.has(life)));
  }
}

/** "`set` writes every field", and an update "only the fields whose values differ at its node". */
function writes({ verb, assigned, found }: Effect, field: string): boolean {
  return field in assigned && (verb === 'sets' || found.fields[field] !== assigned[field]);
}

function removes({ verb, assigned }: Effect, field: string): boolean {
  return verb === 'mutes' ? field === 'music' : (verb === 'sets' || verb === 'deletes') && !(field in assigned);
}

function sharesLife(a: Effect, b: Effect): boolean {
  return a.lives.some((life) => b.lives.some(({ name }) => name === life.name));
}

function areCreatedConcurrently(a: Effect, b: Effect): boolean {
  return !sharesLife(a, b) && a.lives.every((x) => b.lives.every((y) => !x.past.has(y) && !y.past.has(x)));
}

function endOf({ time, ttl = 'never' }: Effect): number {
  return time + MS_OF[ttl];
}

function hasPassed(deadline: Effect, time: number): boolean {
  return endOf(deadline) <= time;
}
