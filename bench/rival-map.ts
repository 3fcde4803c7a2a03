/**
 * The operations of collections.ts on a JavaScript Map with two indexes that are kept by hand: the least that a store in
 * the same process can do.
 */
import { type Call, type Calls, callAt, idOf } from './calls.js';

interface Place {
  readonly id: string;
  readonly call: Call;
}

export function mapCalls(): Calls {
  const calls = new Map<string, Call>();
  const byState = new Map<string, Set<string>>();
  /** The calls of each account, sorted by time. */
  const byAccount = new Map<string, Place[]>();
  const remove = (id: string, { state, account, at }: Call): void => {
    byState.get(state)?.delete(id);
    const places = byAccount.get(account) as Place[];
    places.splice(indexOf(places, at), 1);
  };
  return {
    set(id, call) {
      const before = calls.get(id);
      if (before !== undefined) remove(id, before);
      calls.set(id, call);
      byState.set(call.state, (byState.get(call.state) ?? new Set()).add(id));
      const places = byAccount.get(call.account) ?? [];
      byAccount.set(call.account, places);
      places.splice(indexOf(places, call.at), 0, { id, call });
    },
    get: (i) => calls.get(idOf(i)),
    find: (i) => byAccount.get(callAt(i).account)?.slice(0, 10) ?? [],
    keys: undefined,
  };
}

/** The position of the first place that is not before this time. */
function indexOf(places: readonly Place[], at: number): number {
  let low = 0;
  for (let high = places.length; low < high;) {
    const middle = (low + high) >>> 1;
    if ((places[middle] as Place).call.at < at) low = middle + 1;
    else high = middle;
  }
  return low;
}
