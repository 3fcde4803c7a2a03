/**
 * Makes wrong results from a right one, to test the model. Whether a result is forbidden is decided here without the
 * model, by rules that are simple enough to be evident. Where none of them applies, the result names its *doubt*.
 */
import type { Shown } from './cluster.js';
import type { Execution, History } from './history.js';
import { fieldsOf, MS_OF, type Ttl, type Verb } from './steps.js';

export interface Falsification {
  readonly kind: string;
  readonly shown: Shown;
  /** Why the manual might allow it; undefined if it is certainly forbidden. */
  readonly doubt: string | undefined;
}

const does =
  (...verbs: Verb[]) =>
  ({ write }: Execution): boolean =>
    verbs.includes(write.verb);

class Facts {
  readonly all: readonly Execution[];
  readonly #history: History;

  constructor(history: History) {
    this.#history = history;
    this.all = history.executions;
  }

  get hasPassed(): boolean {
    return this.all.some(({ write, isOld }) => write.ttl === 'seconds' && isOld);
  }

  /** The first circumstance that makes the history hard to judge. */
  get doubt(): string {
    if (this.hasPassed) return 'a ttl has passed';
    if (this.all.some((one) => this.hasTwin(one))) return 'a write has run twice';
    return this.all.some(does('deletes')) ? 'a deletion may be concurrent' : 'writes are concurrent';
  }

  hasTwin(one: Execution): boolean {
    return this.all.some((other) => other !== one && other.name === one.name);
  }

  isSeenBy(one: Execution, ...verbs: Verb[]): boolean {
    return this.all.some((other) => does(...verbs)(other) && other.past.has(one));
  }

  /** Whether it ran once, no other write has seen it, and its client has written nothing since. */
  isLastWord(one: Execution): boolean {
    const follows = ({ past, write, attempt }: Execution): boolean =>
      past.has(one) || (write.client === one.write.client && attempt > one.attempt);
    return !this.hasTwin(one) && !this.all.some(follows);
  }

  /** Whether a later `set` or deletion has seen it, or is by the same client in a history without complications. */
  isReplaced(one: Execution): boolean {
    const isPlain =
      !this.hasPassed &&
      !this.all.some((other) => this.hasTwin(other) || does('renews', 'shortens', 'persists', 'updates')(other));
    const isOwnLater = (other: Execution): boolean =>
      does('sets', 'deletes')(other) && other.write.client === one.write.client && other.attempt > one.attempt;
    return this.isSeenBy(one, 'sets', 'deletes') || (isPlain && this.all.some(isOwnLater));
  }

  /** Whether a `set` that is the last word gives the key this ttl. Only a concurrent creation may overrule "never". */
  isSetFor(ttl: Ttl): boolean {
    const isCreation = ({ past }: Execution): boolean =>
      ![...past].some(does('sets')) || [...past].some(does('deletes'));
    const isFirm = (one: Execution): boolean =>
      ttl !== 'never' || this.#history.setting.type === 'register' || !(isCreation(one) || this.hasPassed);
    return this.all.some((one) => does('sets')(one) && one.write.ttl === ttl && this.isLastWord(one) && isFirm(one));
  }

  fieldsOf({ write, attempt }: Execution): Record<string, string> {
    return fieldsOf(write, this.#history.setting, attempt);
  }
}

export function* falsificationsOf(history: History, right: Shown): Generator<Falsification> {
  const facts = new Facts(history);
  const cases = right.ttl === undefined ? returns(facts) : [...losses(facts, right), ...lifetimes(facts, right)];
  for (const [kind, shown, isForbidden] of cases) yield { kind, shown, doubt: isForbidden ? undefined : facts.doubt };
}

type Case = readonly [kind: string, shown: Shown, isForbidden: boolean];

function* losses(facts: Facts, { fields, ttl }: Shown): Generator<Case> {
  const { all, hasPassed } = facts;
  const { holds, ...others } = fields;
  if (typeof holds === 'number' && holds > 0) {
    const isUndone = (one: Execution): boolean => facts.hasTwin(one) && facts.isSeenBy(one, 'sets', 'deletes');
    const isExact = !hasPassed && !all.filter(does('increments')).some(isUndone);
    yield ['an increment is lost', { fields: holds > 1 ? { ...others, holds: holds - 1 } : others, ttl }, isExact];
    yield ['an increment is doubled', { fields: { ...others, holds: holds + 1 }, ttl }, isExact];
  }
  const writers = Map.groupBy(all.filter(does('sets', 'updates')), (one) => facts.fieldsOf(one).state);
  for (const [state, ones] of writers) {
    if (state === fields.state || !('state' in fields)) continue;
    yield ['a write is lost', { fields: { ...fields, state }, ttl }, ones.every((one) => facts.isReplaced(one))];
  }
  const isSet = facts.isSetFor('an hour') || facts.isSetFor('never');
  const stays = (one: Execution): boolean => facts.isLastWord(one) || !all.some(does('deletes'));
  const mustStay = (...verbs: Verb[]): boolean => isSet || (!hasPassed && all.filter(does(...verbs)).some(stays));
  const { queue, ...fragment } = fields;
  if (queue !== undefined) yield ['a field is lost', { fields: fragment, ttl }, mustStay('sets')];
  yield ['a key vanishes', { fields: {}, ttl: undefined }, mustStay('sets', 'increments')];
}

function* lifetimes(facts: Facts, { fields, ttl }: Shown): Generator<Case> {
  const { all } = facts;
  const mayHold = (other: Ttl): boolean =>
    all.some((one) => one.write.ttl === other && !facts.isSeenBy(one, 'sets')) ||
    (other === 'never' && all.some(does('increments')));
  for (const other of ['seconds', 'an hour', 'never'] as const) {
    if (MS_OF[other] < MS_OF[ttl!])
      yield ['a key ends early', { fields, ttl: other }, !mayHold(other) || facts.isSetFor(ttl!)];
    else if (other !== ttl)
      yield [other === 'never' ? 'a key never ends' : 'a key ends late', { fields, ttl: other }, !mayHold(other)];
  }
}

function* returns(facts: Facts): Generator<Case> {
  const { all } = facts;
  const isOver = ({ write, isOld }: Execution): boolean =>
    write.ttl === undefined ? write.verb !== 'increments' : write.ttl === 'seconds' && isOld;
  for (const ones of Map.groupBy(all.filter(does('sets')), (one) => facts.fieldsOf(one).state).values()) {
    const shown = { fields: facts.fieldsOf(ones[0]!), ttl: ones[0]!.write.ttl };
    const isReplaced = ones.every((one) => facts.isReplaced(one));
    if (isReplaced || !facts.hasPassed) yield ['a deleted key returns', shown, isReplaced];
    else yield ['an expired key returns', shown, all.every(isOver)];
  }
}
