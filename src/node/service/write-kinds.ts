/**
 * How each write of a built-in type counts once, and what it means for the order of a client's writes. A type or a write
 * without a row fails the build.
 */
import type { BuiltIn } from '../../crdt/crdt.js';
import type { Schema } from '../../crdt/schema.js';
import { CODES, Op, type StoreWrite } from '../../protocol/methods.js';

/** The operands that name a place within the key: none, `name`, `value`, both, or the fields of a change. */
export type Address = 'key' | 'name' | 'element' | 'element of field' | 'fields';

/**
 * What becomes of a write that two nodes have executed:
 *
 *   undone       its handle notes an effect, which one of the nodes takes back (store/features/ids/undoing/)
 *   idempotent   both executions together leave the same value as one
 *   share        it belongs to the client's session, which counts at one node (service/session.ts)
 *   taken        each execution hands out a result, so it takes no id
 */
type Duplicate = 'undone' | 'idempotent' | 'share' | 'taken';

export interface WriteKind {
  readonly duplicate: Duplicate;
  /** The operand that is an amount. Two writes with one id must agree in it. */
  readonly amount?: 'n' | 'at';
  /** The place that it overwrites or removes, so that it supersedes its client's earlier writes there. */
  readonly address?: Address;
  readonly isRemoval?: true;
  /** Whether it can leave versions without addressing a place. A session's trail must cover these too. */
  readonly leavesVersions?: true;
  readonly writesOtherKeys?: true;
  /** Whether a sum of `exactlyOnce` that the client restores afterwards would count as outdated, or as taken. */
  readonly supersedesSums?: true;
}

type Table = { readonly [Type in BuiltIn]: Readonly<Record<keyof Schema[Type]['writes'], WriteKind>> } & {
  readonly store: Readonly<Record<StoreWrite, WriteKind>>;
};

const IDEMPOTENT: WriteKind = { duplicate: 'idempotent' };
const SHARE: WriteKind = { duplicate: 'share' };
const APPENDS: WriteKind = { duplicate: 'undone' };
const ADDS: WriteKind = { duplicate: 'undone', amount: 'n' };
/** It can empty its key, whose expiry must then not return to the client's next write (ids/repairs/write-order.ts). */
const EMPTIES: WriteKind = { ...IDEMPOTENT, isRemoval: true };
const SETS_EXPIRY: WriteKind = { ...IDEMPOTENT, leavesVersions: true };
const overwrites = (address: Address): WriteKind => ({ ...IDEMPOTENT, address });
const removes = (address: Address): WriteKind => ({ ...EMPTIES, address });

const TABLE: Table = {
  store: {
    delete: removes('key'),
    transaction: { duplicate: 'undone', leavesVersions: true, writesOtherKeys: true },
    expire: SETS_EXPIRY,
    setDocument: overwrites('key'),
    updateDocument: overwrites('fields'),
    declareCollection: IDEMPOTENT,
    take: { duplicate: 'taken', leavesVersions: true, writesOtherKeys: true },
    stateSum: SHARE,
    lease: IDEMPOTENT,
    joinLeased: overwrites('name'),
    leaveLeased: removes('element'),
    requestRights: IDEMPOTENT,
  },
  counter: {
    increment: { ...ADDS, supersedesSums: true },
    take: { ...EMPTIES, duplicate: 'taken', supersedesSums: true },
    reset: EMPTIES,
    delete: EMPTIES,
  },
  gauge: { add: { ...SHARE, amount: 'n' }, set: SHARE },
  register: { set: overwrites('key'), increment: ADDS, delete: removes('key') },
  set: { add: overwrites('element'), delete: removes('element'), clear: removes('key') },
  log: { append: APPENDS, clear: EMPTIES, raiseCap: IDEMPOTENT },
  window: { add: ADDS, clear: EMPTIES },
  flag: { enable: overwrites('key'), disable: removes('key') },
  map: {
    set: overwrites('name'),
    increment: ADDS,
    enable: overwrites('element'),
    disable: removes('element'),
    add: overwrites('element of field'),
    remove: removes('element of field'),
    delete: removes('element'),
    clear: removes('key'),
    assign: overwrites('fields'),
    expire: SETS_EXPIRY,
    expireAt: SETS_EXPIRY,
    persist: SETS_EXPIRY,
  },
  sorted: { set: overwrites('name'), increment: ADDS, delete: removes('element'), clear: removes('key') },
  bounded: {
    increment: ADDS,
    decrement: ADDS,
    // These move rights, and leave the value as it is.
    transfer: IDEMPOTENT,
    transferUp: IDEMPOTENT,
    recover: IDEMPOTENT,
    recoverUp: IDEMPOTENT,
    raiseMax: IDEMPOTENT,
    lowerMin: IDEMPOTENT,
    delete: EMPTIES,
    forceDelete: EMPTIES,
  },
  presence: { join: SHARE, leave: { ...removes('element'), ...SHARE } },
  doc: { apply: IDEMPOTENT, delete: EMPTIES },
  unique: { add: IDEMPOTENT, clear: EMPTIES },
  quantiles: { add: { ...ADDS, amount: 'at' }, clear: EMPTIES },
  top: { add: ADDS, clear: EMPTIES },
  peak: { report: IDEMPOTENT, clear: EMPTIES },
  list: {
    append: APPENDS,
    prepend: APPENDS,
    insertBefore: APPENDS,
    insertAfter: APPENDS,
    set: IDEMPOTENT,
    delete: EMPTIES,
    clear: EMPTIES,
  },
  stream: { append: APPENDS, trim: EMPTIES, delete: EMPTIES, clear: EMPTIES },
};

/** All rows have one shape, because each write reads some. */
const BY_CODE: readonly Partial<Record<keyof WriteKind, unknown>>[] = rowsByCode();

function rowsByCode(): Record<keyof WriteKind, unknown>[] {
  const kinds = Array.from({ length: CODES }, () => IDEMPOTENT);
  for (const [type, writes] of Object.entries(TABLE))
    for (const [method, kind] of Object.entries<WriteKind>(writes))
      kinds[(Op[type as keyof Table] as Record<string, number>)[method] as number] = kind;
  return kinds.map(({ duplicate, amount, address, isRemoval, leavesVersions, writesOtherKeys, supersedesSums }) => ({
    duplicate,
    amount,
    address,
    isRemoval,
    leavesVersions,
    writesOtherKeys,
    supersedesSums,
  }));
}

/** The writes of an application's own types are not undone. */
export function kindOfWrite(code: number): WriteKind {
  return BY_CODE[code] as WriteKind;
}

export function canBeTakenBack(code: number): boolean {
  return kindOfWrite(code).duplicate === 'undone';
}

export function mayOverwrite(code: number): boolean {
  const { address, isRemoval, leavesVersions } = kindOfWrite(code);
  return address !== undefined || isRemoval === true || leavesVersions === true;
}
