/**
 * How far indexes, large commands and the copies of snapshots may fill the memory. All numbers are shares of a limit:
 * of the JavaScript heap for `HEAP_CEILING`, and of the whole process for the other ceilings.
 *
 * A measurement includes garbage, so a ceiling is checked in two stages. Below `collectAt`, the work continues. From
 * `collectAt` on, the node collects garbage, and refuses the work if at least `refuseAt` is still in use. The gap
 * between the two shares keeps collections rare: after a passed check, memory must grow by the gap to cause another
 * one.
 */
export interface Ceiling {
  readonly collectAt: number;
  readonly refuseAt: number;
}

/** For indexes and commands. From 80 % of the heap on, a process can spend most of its time collecting garbage. */
export const HEAP_CEILING: Ceiling = { collectAt: 0.82, refuseAt: 0.79 };

/** For the indexes of collections. */
export const INDEX_CEILING: Ceiling = { collectAt: 0.9, refuseAt: 0.87 };

/** Temporary memory may fill most of the process, so that a node that refuses writes can still serve large reads. */
const TEMPORARY_UP_TO = 0.95;

/** For temporary allocations of a known size, such as a snapshot's copy of a key. */
export const ALLOCATION_CEILING: Ceiling = { collectAt: 0.98, refuseAt: TEMPORARY_UP_TO };

/** For a running command that can be refused without harm. */
export const COMMAND_CEILING: Ceiling = { collectAt: 1, refuseAt: TEMPORARY_UP_TO };

/**
 * For a command that a refusal would leave half done, such as one in a transaction that writes. It may use the "last
 * room", between TEMPORARY_UP_TO and the limit. `collectAt` is above 1 to keep the gap to `refuseAt`.
 */
export const LAST_ROOM_CEILING: Ceiling = { collectAt: 1.05, refuseAt: 1 };

/**
 * An index or a command that has taken less than this share is not the cause of a shortage: replicated data can fill
 * the process too. Refusing such a small consumer would not help.
 */
export const HARMLESS_SHARE = 0.03;
