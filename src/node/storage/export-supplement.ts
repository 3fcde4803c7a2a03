/** What a copy between clusters needs besides an export: bounds, leased members, policies, and what it cannot carry. */
import { POLICY_PREFIX } from '../../store/features/collections/policy.js';
import type { Engine } from '../../store/engine.js';
import { RESERVED_NAMES } from '../../store/replica/reserved-names.js';
import { type ChangeLine, readChange } from './export-changes.js';
import { exportKeys } from './export.js';
import { allSessions, isRevoked, presence } from '../../crdt/shares/presence.js';
import { grantIn, isLeased, timeOf } from '../../crdt/shares/presence-names.js';
import { Turn } from '../../system/turn.js';

import { stringify } from '../../base/json/json-text.js';
import { toJson } from '../../base/json/json-value.js';
import { copyForCaller } from '../../base/value.js';
import { utf8 } from '../../base/text.js';
import { dataTypeOf } from '../../store/data-types/data-type.js';

export interface LeasedMember {
  readonly presence: string;
  readonly member: string;
  readonly lease: string;
  readonly meta: unknown;
}

export type SupplementLine = ChangeLine | LeasedMember | { readonly omitted: string; readonly remedy: string };
type Download = AsyncGenerator<Uint8Array, void, undefined>;

/** Also for a cluster store. Errors: those of `exportKeys`. */
export async function* exportSupplement(store: Engine): Download {
  const presences: string[] = [];
  const accepts = (key: string): boolean => {
    const type = store.type(key);
    if (type === 'presence') presences.push(key);
    return type === 'bounded' || (type !== undefined && dataTypeOf(type).format === undefined);
  };
  yield* exportKeys(store, '', { read: readChange, accepts });
  const leases = store.leaseSource.namesOfGrants();
  const turn = new Turn();
  for (const key of leases.size === 0 ? [] : presences) {
    yield linesOf(leasedMembersOf(store, key, leases));
    if (turn.isOver) await turn.next();
  }
  const policies = await turn.run(store.reservedNamesInSteps(POLICY_PREFIX.slice(1), '', Infinity));
  const collections = policies.map((name) => name.slice(POLICY_PREFIX.length - 1));
  yield linesOf(collections.map((collection) => ({ collection, policy: store.collection(collection).policy() })));
  for (const { prefix, loss } of RESERVED_NAMES)
    if (loss && (await turn.run(store.reservedNamesInSteps(prefix, '', 1))).length > 0) yield linesOf([loss]);
}

function linesOf(lines: readonly SupplementLine[]): Uint8Array {
  return utf8(lines.map((line) => `${stringify(line)}\n`).join(''));
}

/** The latest join of a member comes last, because readers see its metadata. */
function leasedMembersOf({ replica }: Engine, key: string, leases: ReadonlyMap<string, string>): LeasedMember[] {
  const { cells, containers, slots } = replica;
  const keyCell = cells.findKey(presence.tag, key);
  replica.resolveTree(keyCell);
  return [...containers.children(keyCell)].flatMap((cell) => {
    cells.records.packIfDue();
    const head = cells.head(cell);
    return [...allSessions(slots, head)]
      .filter(({ session }) => isLeased(session) && !isRevoked(slots, head, session))
      .sort((a, b) => timeOf(a.session) - timeOf(b.session))
      .flatMap(({ session, meta }) => {
        const lease = leases.get(grantIn(session) as string);
        return lease === undefined
          ? []
          : { presence: key, member: cells.name(cell), lease, meta: toJson(copyForCaller(meta)) };
      });
  });
}
