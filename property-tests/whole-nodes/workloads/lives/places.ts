/** The places in which a call shows its state. Each event of the call overwrites or removes all of them. */
import type { Database } from '../../../../src/client/index.js';
import type { Transaction } from '../../../../src/client/transaction.js';
import type { Store } from '../../../../src/store/api/store.js';
import { TWO_DAYS_MS } from '../calls/account.js';

export const STATES = ['ringing', 'answered', 'held', 'answered again', 'ended'] as const;
export type State = (typeof STATES)[number];

/** All keys share a partition, so that one transaction can write them. */
export const TAG = '{lives}';
const COLLECTION = 'lives';

interface Place {
  write(to: Database | Transaction, id: string, state: State): unknown;
  read(store: Store, id: string): unknown;
  /** The result of `read` in a state before the end. */
  shown(state: State): unknown;
}

/** Most fields stay as they are, some return to an earlier value, and one comes and goes. */
function documentOf(state: State): object {
  const agent = state === 'ringing' ? null : 'ann';
  return { agent, caller: 7, queue: 'sales', state: state.split(' ')[0], ...(state === 'held' && { music: true }) };
}

export const PLACES: Readonly<Record<string, Place>> = {
  document: {
    write(to, id, state) {
      const calls = (to as Database).collection(COLLECTION);
      if (state === 'ended') return calls.delete(TAG + id);
      return calls.set(TAG + id, documentOf(state) as never, state === 'held' ? {} : { ttl: TWO_DAYS_MS });
    },
    read(store, id) {
      const document = store.collection(COLLECTION).get(TAG + id);
      return document && { ...document, expires: store.ttl(`${COLLECTION}:${TAG}${id}`) !== Infinity };
    },
    shown: (state) => ({ ...documentOf(state), expires: state !== 'held' }),
  },
  register: {
    write: (to, id, state) => (state === 'ended' ? to.delete(TAG + id) : to.register(TAG + id).set(state)),
    read: (store, id) => store.register(TAG + id).get(),
    shown: (state) => state,
  },
  field: {
    write: (to, id, state) =>
      state === 'ended' ? to.map(`${TAG}lines`).delete(id) : to.map(`${TAG}lines`).set(id, state),
    read: (store, id) => store.map(`${TAG}lines`).get(id),
    shown: (state) => state,
  },
  element: {
    write: (to, id, state) => to.set(`${TAG}talking`)[state.startsWith('answered') ? 'add' : 'delete'](id),
    read: (store, id) => store.set(`${TAG}talking`).has(id) || undefined,
    shown: (state) => state.startsWith('answered') || undefined,
  },
  score: {
    write: (to, id, state) =>
      state === 'ended' ? to.sorted(`${TAG}stage`).delete(id) : to.sorted(`${TAG}stage`).set(id, STATES.indexOf(state)),
    read: (store, id) => store.sorted(`${TAG}stage`).score(id),
    shown: (state) => STATES.indexOf(state),
  },
};

export function shownIn(place: string, state: State | undefined): unknown {
  return state === undefined || state === 'ended' ? undefined : PLACES[place]!.shown(state);
}
