/** The handle of a total. The node computes it, and the code that merges partitions is loaded on first use. */
import { withoutUndefined } from '../base/argument.js';
import type { EncodedValue } from '../base/encoded-value.js';
import { checkKnown } from '../base/known-options.js';
import { toOperand } from '../base/value.js';
import { Op } from '../protocol/methods.js';
import { checkWellFormed } from '../base/element.js';
import { toSentSelection } from '../protocol/query-codec.js';
import { type GroupKey, PREFIX_OPTIONS, QUERY_OPTIONS, type Totals } from '../store/features/totals/totals-request.js';
import type { CallOptions, SubscribeOptions } from './call-options.js';
import { type Calls, type Unsubscribe, withCallerErrors } from './calls.js';

export interface TotalsHandle<Key = GroupKey, Result = Totals<Key>> {
  value(options?: CallOptions): Promise<Result>;
  /** Delivers the totals now and after every change. */
  subscribe(listener: (totals: Result) => void, options?: SubscribeOptions): Unsubscribe;
}

const MAX_HANDLES = 65_536;

/**
 * Equal arguments give the same handle, so that a component can ask for it in each render. Errors: BAD_ARGUMENT.
 * @param scope the `prefix`, or the `name` and the `query`
 */
export function totalsOf<Key>(calls: Calls, scope: object, options: object = {}): TotalsHandle<Key> {
  withCallerErrors(() => checkArguments(scope, options));
  const operand = toOperand({ ...scope, options: toSentSelection(withoutUndefined(options)) });
  const name = (operand as EncodedValue).encoded.join();
  const handles = (calls.totals ??= new Map());
  if (handles.size >= MAX_HANDLES) handles.clear();
  if (!handles.has(name))
    handles.set(name, {
      // The React hooks find the client's user here.
      calls,
      value: (given) => calls.read(Op.store.totals, given, operand),
      subscribe: (listener, given) => calls.subscribe(Op.store.totals, listener, given, operand),
    } satisfies TotalsHandle & { calls: Calls });
  return handles.get(name) as TotalsHandle<Key>;
}

function checkArguments(scope: object, options: object): void {
  if (!('prefix' in scope)) return void checkKnown(options, QUERY_OPTIONS);
  checkKnown(options, PREFIX_OPTIONS);
  checkWellFormed('a prefix', scope.prefix);
}
