/** What each write of a built-in type means for ids and for the order of a client's writes. One without a row fails the build. */
import type { BuiltIn } from '../../crdt/crdt.js';
import type { Schema } from '../../crdt/schema.js';
import { CODES, Op, type StoreWrite } from '../../protocol/methods.js';

/** The operands that name a place within the key: none, `name`, `value`, both, or the fields of a change. */
export type Address = 'key' | 'name' | 'element' | 'element of field' | 'fields';

export interface WriteKind {
  /** Whether a duplicate's amounts can be taken back (store/features/ids). */
  readonly isReversible?: true;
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

const PLAIN: WriteKind = {};
const ADDS: WriteKind = { isReversible: true, amount: 'n' };
/** It can empty its key, whose expiry must then not return to the client's next write (ids/repairs/write-order.ts). */
const EMPTIES: WriteKind = { isRemoval: true };
const overwrites = (address: Address): WriteKind => ({ address });
const removes = (address: Address): WriteKind => ({ address, isRemoval: true });

const TABLE: Table = {
  store: {
    delete: removes('key'),
    transaction: { isReversible: true, leavesVersions: true, writesOtherKeys: true },
    expire: { leavesVersions: true },
    setDocument: overwrites('key'),
    updateDocument: overwrites('fields'),
    declareCollection: PLAIN,
    take: { leavesVersions: true, writesOtherKeys: true },
    stateSum: PLAIN,
    lease: PLAIN,
    joinLeased: overwrites('name'),
    leaveLeased: removes('element'),
    requestRights: PLAIN,
  },
  counter: {
    increment: { ...ADDS, supersedesSums: true },
    take: { ...EMPTIES, supersedesSums: true },
    reset: EMPTIES,
    delete: EMPTIES,
  },
  gauge: { add: PLAIN, set: PLAIN },
  register: { set: overwrites('key'), increment: ADDS, delete: removes('key') },
  set: { add: overwrites('element'), delete: removes('element'), clear: removes('key') },
  log: { append: { isReversible: true }, clear: EMPTIES, raiseCap: PLAIN },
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
    expire: PLAIN,
    expireAt: PLAIN,
    persist: PLAIN,
  },
  sorted: { set: overwrites('name'), increment: ADDS, delete: removes('element'), clear: removes('key') },
  bounded: {
    increment: ADDS,
    decrement: ADDS,
    transfer: PLAIN,
    transferUp: PLAIN,
    recover: PLAIN,
    recoverUp: PLAIN,
    raiseMax: PLAIN,
    lowerMin: PLAIN,
    delete: EMPTIES,
    forceDelete: EMPTIES,
  },
  presence: { join: PLAIN, leave: removes('element') },
  doc: { apply: PLAIN, delete: EMPTIES },
  unique: { add: PLAIN, clear: EMPTIES },
  quantiles: { add: PLAIN, clear: EMPTIES },
  top: { add: PLAIN, clear: EMPTIES },
  peak: { report: PLAIN, clear: EMPTIES },
  list: {
    append: PLAIN,
    prepend: PLAIN,
    insertBefore: PLAIN,
    insertAfter: PLAIN,
    set: PLAIN,
    delete: EMPTIES,
    clear: EMPTIES,
  },
  stream: { append: PLAIN, trim: EMPTIES, delete: EMPTIES, clear: EMPTIES },
};

/** All rows have one shape, because each write reads some. */
const BY_CODE: readonly Partial<Record<keyof WriteKind, unknown>>[] = rowsByCode();

function rowsByCode(): Record<keyof WriteKind, unknown>[] {
  const kinds = Array.from({ length: CODES }, () => PLAIN);
  for (const [type, writes] of Object.entries(TABLE))
    for (const [method, kind] of Object.entries<WriteKind>(writes))
      kinds[(Op[type as keyof Table] as Record<string, number>)[method] as number] = kind;
  return kinds.map(({ isReversible, amount, address, isRemoval, leavesVersions, writesOtherKeys, supersedesSums }) => ({
    isReversible,
    amount,
    address,
    isRemoval,
    leavesVersions,
    writesOtherKeys,
    supersedesSums,
  }));
}

/** The writes of an application's own types are plain. */
export function kindOfWrite(code: number): WriteKind {
  return BY_CODE[code] as WriteKind;
}

export function canBeTakenBack(code: number): boolean {
  return kindOfWrite(code).isReversible === true;
}

export function mayOverwrite(code: number): boolean {
  const { address, isRemoval, leavesVersions } = kindOfWrite(code);
  return address !== undefined || isRemoval === true || leavesVersions === true;
}
