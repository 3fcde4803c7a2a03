/** The kinds of records by which writes count once (records.ts): what each says, how it is found, and when it goes. */

export interface Declaration {
  /** Stored. */
  readonly code: number;
  /** Whether it is looked up by its subject. A session can have too many of some kinds for that. */
  readonly isIndexed: boolean;
  /** Who is told of it: duplicates.ts, stale-versions.ts, or nobody. */
  readonly reader: 'duplicates' | 'repairs' | 'none';
  /** Where its keys are, which it follows in a split. Without any, it goes to all partitions. */
  readonly keys: 'effects' | 'removal' | 'places' | 'none';
  /**
   * When its writer, or that node's heir, removes it, unless a correction still needs it (record-cleanup.ts):
   *
   *   shrunk     once it is stable, and only its hashes remain, in a page. An heir waits for the retention instead
   *   met        after the retention, once the receipts of all members have met it
   *   retained   after the retention or an hour, once it is stable
   *   stable     once it is stable
   *   settled    once it is stable, and no duplicate is due anywhere
   *   orphaned   with the queue that it refers to
   *   paid       when it is corrected
   */
  readonly end: 'shrunk' | 'met' | 'retained' | 'stable' | 'settled' | 'orphaned' | 'paid';
}

export const KINDS: Readonly<Record<RecordKind, Declaration>> = {
  /** By the hash of an id: the effects of its write; perhaps further hashes (claims.ts); perhaps its execution. */
  receipt: { code: 0, isIndexed: true, reader: 'duplicates', keys: 'effects', end: 'shrunk' },
  /** By a hash: the effects of a write that a client has sent before, its session and its number. */
  repetition: { code: 1, isIndexed: true, reader: 'duplicates', keys: 'effects', end: 'retained' },
  /** The effects of a duplicate on bounded counters, which wait for rights. Or on sketches, with their writer, until an upgrade. */
  debt: { code: 2, isIndexed: false, reader: 'duplicates', keys: 'effects', end: 'paid' },
  /**
   * The hashes of shrunk receipts, their number, and whether they have shrunk before all servers had them. By a hash:
   * those of one HTTP request, its reply, and the hashes of its keys' prefixes.
   */
  page: { code: 3, isIndexed: true, reader: 'duplicates', keys: 'none', end: 'met' },
  /** By session: the writes that a node has executed at their first sending (originals.ts). */
  originals: { code: 4, isIndexed: true, reader: 'duplicates', keys: 'none', end: 'retained' },
  /** By key and field: a number was collected (takes.ts). */
  take: { code: 5, isIndexed: true, reader: 'duplicates', keys: 'removal', end: 'settled' },
  /** By key and field: a counter became a register (takes.ts). */
  conversion: { code: 6, isIndexed: true, reader: 'duplicates', keys: 'removal', end: 'settled' },
  /** By queue: how far the ids of another process have aged (queue-clocks.ts). */
  clock: { code: 7, isIndexed: true, reader: 'none', keys: 'none', end: 'orphaned' },
  /** What the executions of one write have overwritten. */
  twins: { code: 8, isIndexed: false, reader: 'repairs', keys: 'places', end: 'retained' },
  /** By session: the places that its client has overwritten or removed since a failover. */
  overwrites: { code: 9, isIndexed: false, reader: 'repairs', keys: 'places', end: 'retained' },
  /** By session: the part of its trail (trail.ts) that the record of the session no longer has. */
  trail: { code: 10, isIndexed: false, reader: 'repairs', keys: 'none', end: 'stable' },
  /** By the name of a receipt in a block: it was a duplicate, and is taken back. */
  undone: { code: 12, isIndexed: true, reader: 'none', keys: 'none', end: 'stable' },
};

export type RecordKind =
  | 'receipt'
  | 'repetition'
  | 'debt'
  | 'page'
  | 'originals'
  | 'take'
  | 'conversion'
  | 'clock'
  | 'twins'
  | 'overwrites'
  | 'trail'
  | 'undone';

/** The code of many receipts in one record (receipt-block.ts). Single receipts are read, but not written. */
export const BLOCK: number = 11;

const BY_CODE = new Map(Object.entries(KINDS).map(([kind, { code }]) => [code, kind as RecordKind]));

/** Undefined for a kind of a later release. */
export function kindOf(code: unknown): RecordKind | undefined {
  return code === BLOCK ? 'receipt' : BY_CODE.get(code as number);
}

/** Replaces a remembered reply that has named erased keys. Nodes of protocol 8 send it as it is. */
export const ERASED_REPLY = { status: 204, isErased: true } as const;

export function isErasedReply(reply: unknown): boolean {
  return (reply as Partial<typeof ERASED_REPLY> | undefined)?.isErased === true;
}
