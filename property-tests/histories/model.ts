/**
 * The specification of repairs (docs/internals/counting-once.md): what a key may show once all nodes have met.
 *
 * A write *precedes* another if one client has first sent them in this order, or if an execution of the second has seen an
 * execution of the first. From that order follow six rules, of which the last ranks lowest.
 *
 *   stays       A field has a value if nobody has removed it, and its latest expiry has not passed.
 *   is whole    A document is whole or gone, unless an increment has created it. So an update ends with a concurrent deletion.
 *   is written  Each value is one that somebody has written.
 *   expires     A key that remains keeps its expiry, also after a deletion, unless somebody has made it permanent, or the
 *               deleting client has since written at a node that lacked its deletion.
 *   is new      A key that somebody creates after seeing or making a deletion does not inherit an expiry.
 *   ends        A field does not show a write that precedes an overwrite or removal, if the evidence is clear.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Outcome, Shown } from './cluster.js';
import type { Execution, History } from './history.js';
import { fieldsOf, type Ttl } from './steps.js';

const FIELDS = ['state', 'queue', 'music'];

/** What an execution has done to the key. */
interface Effect extends Execution {
  readonly assigned: Record<string, string>;
  readonly removed: readonly string[];
  readonly ttl: Ttl | undefined;
  readonly found: Shown;
}

class Model {
  readonly #history: History;
  readonly #effects: Effect[];
  readonly #order = new Set<string>();

  constructor(history: History, { found }: Outcome) {
    this.#history = history;
    this.#effects = history.executions.flatMap((one) => this.#effectOf(one, found.get(`${one.node} ${one.attempt}`)!));
    for (const { name, past } of history.executions) for (const other of past) this.#order.add(`${other.name}<${name}`);
    for (const { writes } of history.clients.values())
      writes.forEach((name, i) => writes.slice(0, i).forEach((other) => this.#order.add(`${other}<${name}`)));
    const names = [...new Set(history.executions.map(({ name }) => name))];
    for (const via of names)
      for (const a of names)
        for (const b of names)
          if (this.#order.has(`${a}<${via}`) && this.#order.has(`${via}<${b}`)) this.#order.add(`${a}<${b}`);
  }

  /** The first rule that the key breaks. */
  faultOf({ fields, ttl }: Shown): string | undefined {
    for (const field of FIELDS) {
      const writers = this.#effects.filter(({ assigned }) => field in assigned);
      const shown = writers.filter(({ assigned }) => assigned[field] === fields[field]);
      if (!(field in fields) && writers.some((one) => this.#mustStay(one, field))) return `stays: ${field} is gone`;
      if (!(field in fields)) continue;
      if (shown.length === 0) return `is written: nobody wrote this ${field}`;
      if (this.#isClear && shown.every((one) => this.#mustEnd(one, field))) return `ends: ${field} is stale`;
    }
    if ('state' in fields && !('queue' in fields) && this.#mustBeWhole) return 'is whole: a fragment is left';
    if (ttl !== undefined && ttl !== 'never' && this.#isNew) return 'is new: the key has inherited an expiry';
    return ttl === 'never' && this.#mustExpire ? 'expires: the key has lost its expiry' : undefined;
  }

  /** An update or a renewal of a missing key does nothing. An increment of one creates the key anew. */
  #effectOf(execution: Execution, found: Shown): Effect[] {
    const { write, attempt } = execution;
    const isMissing = found.ttl === undefined;
    if (isMissing && !['sets', 'deletes', 'increments'].includes(write.verb)) return [];
    const mayHaveSurvived = [...execution.past].some((other) => other.write.verb === 'deletes');
    if (write.verb === 'persists' && found.ttl === 'never' && !mayHaveSurvived && !this.#missesOwnWrite(execution))
      return [];
    const assigned = fieldsOf(write, this.#history.setting, attempt);
    const isWhole = write.verb === 'sets' || write.verb === 'deletes' || isMissing;
    const removed = isWhole ? FIELDS.filter((field) => !(field in assigned)) : write.verb === 'mutes' ? ['music'] : [];
    return [Object.assign(execution, { assigned, removed, found, ttl: write.ttl })];
  }

  /** Whether its node had no execution of an earlier write of its client. */
  #missesOwnWrite({ attempt, past, write }: Execution): boolean {
    const isKnown = ({ name }: Execution): boolean => [...past].some((one) => one.name === name);
    return this.#history.executions.some(
      (one) => one.write.client === write.client && one.attempt < attempt && !isKnown(one),
    );
  }

  #precedes(a: Execution, b: Execution): boolean {
    return a.name !== b.name && this.#order.has(`${a.name}<${b.name}`);
  }

  /** Whether an update has left out the field, because its linked node had the value already. */
  #isSkipped({ assigned, found, write }: Effect, field: string): boolean {
    const { isLinked } = this.#history.setting;
    return write.verb === 'updates' && isLinked === true && found.fields[field] === assigned[field];
  }

  // The rule `is whole`.

  /**
   * The evidence of a deletion is its tombstones. A repair that removes a `set` leaves none, because the node of an update
   * cannot tell whether that belongs to the `set`, or to a new life of the key as in the story "created anew, and updated".
   */
  get #mustBeWhole(): boolean {
    const { type, dropsTombstones } = this.#history.setting;
    const isTwin = (one: Effect): boolean => this.#effects.some((other) => other !== one && other.name === one.name);
    const isRepairedBesideUpdate = (set: Effect): boolean =>
      this.#effects.some(({ write }) => write.verb === 'updates') &&
      this.#effects.some((one) => one.write.verb === 'deletes' && this.#precedes(set, one) && !one.past.has(set));
    const mayLeaveFields = (one: Effect): boolean =>
      one.write.verb === 'increments' || (one.write.verb === 'sets' && (isTwin(one) || isRepairedBesideUpdate(one)));
    return (
      ['row', 'document'].includes(type) && !dropsTombstones && !this.#effects.some(mayLeaveFields) && this.#isClear
    );
  }

  /** Whether a deletion has seen the document that an update has found, but not the update. */
  #isUpdateOfDeleted(update: Effect): boolean {
    const setsOf = ({ past }: Effect): Execution[] => [...past].filter(({ write }) => write.verb === 'sets');
    const hasSeenDocument = (deletion: Effect): boolean =>
      setsOf(update).every((set) => deletion.past.has(set) || this.#precedes(set, deletion));
    const deletions = this.#effects.filter((one) => one.write.verb === 'deletes' && !isInLine(one, update));
    return update.write.verb === 'updates' && deletions.some(hasSeenDocument);
  }

  // The rule `stays`.

  #mustStay(version: Effect, field: string): boolean {
    const changes = this.#effects.filter(({ assigned, removed }) => field in assigned || removed.includes(field));
    const later = changes.filter((other) => this.#precedes(version, other));
    if (this.#isSkipped(version, field) || changes.some(({ past }) => past.has(version))) return false;
    if (later.some(({ removed }) => removed.includes(field)) || this.#isUpdateOfDeleted(version)) return false;
    // Its own node's expiry counts, and a concurrent one can only extend that. A document without one takes any.
    const own = this.#latestExpiries(this.#effects.filter((one) => isInLine(one, version)));
    // A renewal does not bring back a field that had expired before it, while a concurrent write kept the key.
    const isLate = ({ past, found }: Effect): boolean =>
      hasPassed(version) && past.has(version) && !(field in found.fields);
    const lasting = own.filter((one) => !hasPassed(one) && !isLate(one));
    const isRenewed = lasting.some((one) => one.past.has(version) && !this.#isOverruled(one));
    if (isRenewed) return true;
    const mayHaveEnded = this.#effects.some(
      (one) => hasPassed(one) && (this.#precedes(version, one) || lasting.every((other) => this.#yields(other, one))),
    );
    return !mayHaveEnded && later.every((other) => this.#precedes(other, version));
  }

  /** Whether an expiry may give way to another. */
  #yields(expiry: Effect, other: Effect): boolean {
    const isNone = expiry.write.verb === 'sets' && expiry.ttl === 'never' && this.#history.setting.type !== 'register';
    return (isNone && !expiry.past.has(other)) || this.#precedes(expiry, other);
  }

  /** A later expiry replaces a renewal. The renewal of a register also ends with the value that it has found. */
  #isOverruled(renewal: Effect): boolean {
    return this.#effects.some((other) => other.ttl !== undefined && this.#precedes(renewal, other));
  }

  #latestExpiries(effects: readonly Effect[]): Effect[] {
    const changes = effects.filter(({ ttl, removed }) => ttl !== undefined || removed.includes('state'));
    return changes.filter((one) => one.ttl !== undefined && !changes.some(({ past }) => past.has(one)));
  }

  // The rules `expires` and `is new`.

  get #mustExpire(): boolean {
    return !this.#effects.some(
      (one) => isPermanent(one) || this.#missesOwnDeletion(one) || this.#findsOnlyDeleted(one),
    );
  }

  /** Whether a write follows a deletion, and has found no expiry and nothing that stays. It may have begun a new life. */
  #findsOnlyDeleted({ found, past, write }: Effect): boolean {
    const deletions = this.#effects.filter((one) => one.write.verb === 'deletes');
    const isDeleted = (one: Execution): boolean =>
      !['sets', 'increments'].includes(one.write.verb) || deletions.some((deletion) => deletion.past.has(one));
    const followsDeletion = deletions.some((one) => past.has(one));
    return (
      ['increments', 'updates'].includes(write.verb) &&
      found.ttl === 'never' &&
      followsDeletion &&
      [...past].every(isDeleted)
    );
  }

  /** Whether its client has deleted the key before, and its node had no execution of that deletion. */
  #missesOwnDeletion({ attempt, past, write }: Effect): boolean {
    return this.#effects.some(
      (one) =>
        one.write.verb === 'deletes' &&
        one.write.client === write.client &&
        one.attempt < attempt &&
        ![...past].some(({ name }) => name === one.name),
    );
  }

  get #isNew(): boolean {
    const timed = this.#effects.filter(({ ttl }) => ttl !== undefined && ttl !== 'never');
    const isCreation = (one: Effect): boolean =>
      (isPermanent(one) &&
        one.found.ttl === undefined &&
        [...one.past].some(({ write }) => write.verb === 'deletes')) ||
      (one.write.verb === 'increments' && this.#missesOwnDeletion(one) && timed.every(isEnded));
    const isDeleted = (one: Effect): boolean =>
      this.#effects.some((other) => other.write.verb === 'deletes' && this.#precedes(one, other));
    // A duplicate of an earlier deletion ends no life.
    const isEnded = (one: Effect): boolean =>
      this.#effects.some(
        (other) => other.write.verb === 'deletes' && this.#precedes(one, other) && !this.#precedes(other, one),
      );
    const isBefore = (other: Effect, one: Effect): boolean =>
      one.past.has(other) ||
      (other.write.client === one.write.client &&
        other.attempt < one.attempt &&
        (one.write.verb === 'sets' ? !this.#precedes(one, other) : isEnded(other)));
    return this.#effects.some(
      (one) => isCreation(one) && !isDeleted(one) && timed.every((other) => isBefore(other, one)),
    );
  }

  // The rule `ends`.

  /** The evidence is unclear if the order contradicts itself, or if a missing version may have expired. */
  get #isClear(): boolean {
    const isOdd = (one: Effect): boolean => hasPassed(one) || this.#order.has(`${one.name}<${one.name}`);
    return !this.#effects.some(isOdd);
  }

  /** Whether another client has changed what one of several executions of a write has left. */
  #hasChangedTwin({ name, write }: Effect): boolean {
    const twins = this.#effects.filter((one) => one.name === name);
    const isOfOther = (one: Effect): boolean => one.write.client !== write.client;
    return twins.length > 1 && this.#effects.some((one) => isOfOther(one) && twins.some((twin) => one.past.has(twin)));
  }

  /** Whether a write did nothing until it was retried after the change, like an update that first found no document. */
  #tookEffectAfter({ name }: Effect, change: Effect): boolean {
    const attemptsOf = (write: string): number[] =>
      this.#effects.flatMap((one) => (one.name === write ? one.attempt : []));
    return Math.min(...attemptsOf(name)) > Math.min(...attemptsOf(change.name));
  }

  #mustEnd(version: Effect, field: string): boolean {
    const { clients, setting } = this.#history;
    const { writes } = clients.get(version.write.client)!;
    const isRenewed = this.#effects.some(
      ({ past, write }) => past.has(version) && write.verb !== 'deletes' && write.ttl,
    );
    return this.#effects.some((change) => {
      const isRemoval = change.removed.includes(field) && change.write.verb !== 'increments';
      if (!this.#precedes(version, change) || !(isRemoval || field in change.assigned)) return false;
      if (this.#isSkipped(change, field) && !isRemoval) return false;
      if (change.past.has(version)) return true;
      if (isRenewed && !isRemoval) return false;
      const isOwn = change.write.client === version.write.client;
      const isLater = isOwn && writes.indexOf(version.name) < writes.indexOf(change.name);
      if (isLater && this.#tookEffectAfter(version, change)) return false;
      if (isLater) return isRemoval || !this.#hasChangedTwin(change);
      const twin = this.#effects.find((one) => one.name === version.name && change.past.has(one));
      if (twin === undefined || isRenewed || this.#isSkipped(twin, field)) return false;
      // The first execution of a write without an id has no record, so a tombstone must show that it had no expiry.
      return version.write.id !== undefined || (!setting.dropsTombstones && version.ttl === 'never');
    });
  }
}

function isPermanent({ ttl, write, found }: Effect): boolean {
  return ttl === 'never' || (ttl === undefined && write.verb === 'increments' && found.ttl === undefined);
}

function hasPassed({ ttl, isOld }: Effect): boolean {
  return ttl === 'seconds' && isOld;
}

function isInLine(a: Execution, b: Execution): boolean {
  return a === b || a.past.has(b) || b.past.has(a);
}

export function faultOf(history: History, outcome: Outcome): string | undefined {
  const [shown] = outcome.shown as [Shown];
  if (!outcome.shown.every((other) => isDeepStrictEqual(other, shown))) return 'the nodes differ';
  if (!outcome.isSettled) return 'a repair is still due';
  return new Model(history, outcome).faultOf(shown);
}
