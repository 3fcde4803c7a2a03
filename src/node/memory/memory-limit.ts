/**
 * Refuses writes before the node runs out of memory. A process without memory ends at once, and its clients would move
 * on and fill the next node. The percentages are of whichever limit is fullest: the JavaScript heap, the memory of the
 * machine, or `--max-memory` (process-memory.ts).
 *
 *   below 75 %   the node accepts every write; after it was full, only below 70 %
 *   from 75 %    the node refuses writes of its clients that need memory (OUT_OF_MEMORY) and informs its peers, which
 *                refuse them as well, because all accepted writes replicate to this node. Reads, removals and
 *                replication continue
 *   up to 100 %  there is room for writes that other nodes have already accepted. If even this room is too small for a
 *                frame (a batch of changes from a peer), the frame is postponed
 *
 * Garbage counts as used until V8 collects it. Above 65 %, a higher measurement therefore counts only after a
 * collection, which the node starts after each further 5 % of growth.
 *
 * A full node notices only by a collection that memory was released: by deletions, or at the end of a large read. It
 * cannot tell data from the memory of a read, but a read is short. So it collects for the first write that it would
 * refuse, and after pauses that are as long as its memory has been short, up to a limit. Example: a read fills the node
 * for three seconds. Writes are accepted again within about three seconds after its end.
 *
 * The source gives two figures. `inUse` is cheap, and only detects growth. `measure` is slower, and is compared with
 * the limit. One measurement may refer to the heap and the next to the machine, so they are compared by their shares,
 * never by their bytes.
 */
import { MerganserError } from '../../base/error.js';
import type { MemorySource, MemoryUse } from './process-memory.js';

/** From this share of the limit on, garbage matters, and the operator is warned. */
export const NEARLY_FULL = 0.65;
/** Writes are refused from the share FULL on, until less than ACCEPTS_AGAIN is in use. */
const FULL = 0.75;
const ACCEPTS_AGAIN = 0.7;
/** From 80 % of the heap on, a process can spend most of its time collecting garbage. */
const HEAP_EXHAUSTED = 0.79;
/** A collection shows whether the heap is exhausted. It waits for this share, so that collections are not frequent. */
const HEAP_MAY_BE_EXHAUSTED = 0.82;
/** The same two shares for the whole process. */
const PROCESS_EXHAUSTED = 0.87;
const PROCESS_MAY_BE_EXHAUSTED = 0.9;
/**
 * Memory that is needed only for a while, by a command or by the copy of a key, may fill the process up to this share.
 * That leaves a full node room for long reads.
 */
const BORROWED_UP_TO = 0.95;
/** Garbage is collected from these shares on, to find out whether a copy or a command exceeds that. */
const COLLECT_FOR_COPY = 0.98;
const COLLECT_FOR_COMMAND = 1;
/** Like BORROWED_UP_TO and COLLECT_FOR_COMMAND, for a command that is refused only to keep the process alive. */
const LAST_ROOM_UP_TO = 1;
const COLLECT_FOR_LAST_ROOM = 1.05;
/** While a command holds much memory, the node measures again after a change of this many bytes. */
const COMMAND_STEP_BYTES = 1 << 20;
/** Growth below this share is not the cause of an exhausted process: frames of peers can fill it too. */
const HARMLESS_GROWTH_SHARE = 0.03;
/** At most this share counts as free because it can be released. Releasing takes time. */
const MAX_RELEASABLE_SHARE = 0.05;
/** Memory that frames must leave free for everything else: a fixed amount plus a share of the limit. */
const RESERVE_BYTES = 8 << 20;
const RESERVE_SHARE = 0.03;

/** Memory is measured again after this share of the free memory was used. */
const REMEASURE_AFTER_SHARE = 1 / 8;
/** The most memory that one write can take. A value of 1 MB can take 16 times as much once it is decoded. */
const MAX_WRITE_BYTES = 16 << 20;
/** Heap space per allocated byte: up to a third of each page stays unused. */
const HEAP_FACTOR = 1.5;

/** Memory is measured at least this often. */
const MEASURE_MS = 1000;
/** Garbage is collected again after the used memory grew by this share of the limit. */
const COLLECT_AFTER_SHARE = 0.05;
/** The longest pause between two garbage collections of a full node is this many times the duration of the last. */
const FULL_PAUSE_FACTOR = 50;
/** The same for the shortest pause, which also precedes the collection for a frame that would be postponed. */
const MIN_PAUSE_FACTOR = 2;
/** After a command was refused, commands cause no collection for this many times the last duration. */
const COMMAND_PAUSE_FACTOR = 10;

/** How an operator raises each limit. */
const REMEDIES: Readonly<Record<MemoryUse['kind'], string>> = {
  heap: 'start the node with a larger --max-old-space-size',
  process: 'give the machine or the container more memory',
  maxMemory: 'start the node with a larger --max-memory',
};

const LIMIT_NAMES: Readonly<Record<MemoryUse['kind'], string>> = {
  heap: 'its JavaScript heap',
  process: 'the usable memory of its machine or container',
  maxMemory: 'its --max-memory',
};

/** Another node that is short of memory. */
export interface FullMember {
  readonly node: string;
  readonly region: string;
  /** The used share of its memory limit, from 0 to 1. */
  readonly share: number;
}

export interface MemoryLimitOptions {
  readonly source: MemorySource;
  /** Milliseconds, never backwards. */
  readonly now: () => number;
  readonly fullMember: () => FullMember | undefined;
  /** Called when the node starts to refuse writes, with the reason, and with `undefined` when it accepts them again. */
  readonly onChange: (refusal: MerganserError | undefined) => void;
}

export class MemoryLimit {
  readonly #options: MemoryLimitOptions;
  readonly #source: MemorySource;
  readonly #now: () => number;
  /** Whether this node has no memory for writes. */
  #isFull = false;
  /** Whether writes were refused at the last check, because this node or another one is full. */
  #isRefusing = false;
  /**
   * The last reliable measurement: without garbage, or with so little in use that garbage does not matter. `inUseBytes`
   * is `MemorySource.inUse` at that time, with which later growth is compared.
   */
  #reliable: { readonly use: MemoryUse; readonly inUseBytes: number };
  /** The last measurement, reliable or not. */
  #last: { readonly inUseBytes: number; readonly at: number };
  /** The last garbage collection, the memory that it left in use, and its duration. */
  #collection = { leftShare: 0, inUseBytes: 0, at: Number.NEGATIVE_INFINITY, ms: 0 };
  /** `MemorySource.inUse` when there last was room for a command. */
  #inUseWithCommand = 0;
  /** The end of the pause in which commands are refused without a collection. */
  #commandPauseEnd = Number.NEGATIVE_INFINITY;
  /** The same for commands that get the last room. Only the refusal of such a command begins this pause. */
  #lastRoomPauseEnd = Number.NEGATIVE_INFINITY;
  /** When the memory of a refused command is collected, so that writes are not refused for that garbage. */
  #cleanupAt = Number.POSITIVE_INFINITY;
  /** Since when the use has been at ACCEPTS_AGAIN or above, and whether a write has caused a collection since. */
  #shortage: { readonly since: number; hasCollectedForWrite: boolean } | undefined;
  /** The limit of the heap or of the process at the start, whichever is lower. */
  readonly #lowerLimitBytes: number;

  constructor(options: MemoryLimitOptions) {
    const { source, now } = options;
    this.#options = options;
    this.#source = source;
    this.#now = now;
    this.#reliable = { use: source.measure(), inUseBytes: source.inUse() };
    this.#last = { inUseBytes: this.#reliable.inUseBytes, at: now() };
    this.#lowerLimitBytes = Math.min(source.measureHeap().limitBytes, source.measureProcess().limitBytes);
  }

  get use(): MemoryUse {
    return this.#reliable.use;
  }

  get share(): number {
    return shareOf(this.use);
  }

  get isFull(): boolean {
    return this.#isFull;
  }

  /** Like `isFull`, but also notices growth since the last check. */
  isFullNow(): boolean {
    this.#measureAfterGrowth();
    return this.#isFull;
  }

  /** Whether V8 may end the process if the heap grows further. */
  isHeapExhausted(): boolean {
    if (shareOf(this.#source.measureHeap()) < HEAP_MAY_BE_EXHAUSTED) return false;
    this.#acceptMeasurement(this.#measureWithoutGarbage());
    return shareOf(this.#source.measureHeap()) >= HEAP_EXHAUSTED;
  }

  /**
   * Whether the process is about to exceed its limit because something has grown by so many bytes.
   * @param releasable bytes that the node can release
   */
  exhaustsProcess(grownBytes: number, releasable: number): boolean {
    const reaches = (share: number): boolean => {
      const { usedBytes, limitBytes } = this.#source.measureProcess();
      if (grownBytes < HARMLESS_GROWTH_SHARE * limitBytes) return false;
      return usedBytes - Math.min(releasable, MAX_RELEASABLE_SHARE * limitBytes) >= share * limitBytes;
    };
    if (!reaches(PROCESS_MAY_BE_EXHAUSTED)) return false;
    this.#acceptMeasurement(this.#measureWithoutGarbage());
    return reaches(PROCESS_EXHAUSTED);
  }

  /**
   * Refuses a command that holds much memory, if the heap or the process is about to exceed its limit. Call it as often
   * as the command grows: it measures only after a change. Errors: OUT_OF_MEMORY.
   * @param heldBytes a low estimate
   * @param neededBytes memory outside the heap that the command will take later, when it can no longer be refused
   * @param isLastRoom whether the command may fill the process completely
   */
  checkRoomForCommand(heldBytes: number, neededBytes = 0, isLastRoom = false): void {
    if (heldBytes < HARMLESS_GROWTH_SHARE * this.#lowerLimitBytes) return;
    const source = this.#source;
    if (Math.abs(source.inUse() - this.#inUseWithCommand) < COMMAND_STEP_BYTES) return;
    const reaching = (use: MemoryUse, share: number): MemoryUse | undefined =>
      shareOf(use) >= share && heldBytes >= HARMLESS_GROWTH_SHARE * use.limitBytes ? use : undefined;
    const withNeeded = (use: MemoryUse): MemoryUse => ({ ...use, usedBytes: use.usedBytes + neededBytes });
    const exhausted = (heapShare: number, processShare: number): MemoryUse | undefined =>
      reaching(source.measureHeap(), heapShare) ?? reaching(withNeeded(source.measureProcess()), processShare);
    let use = exhausted(HEAP_MAY_BE_EXHAUSTED, isLastRoom ? COLLECT_FOR_LAST_ROOM : COLLECT_FOR_COMMAND);
    // Without the pause, a client that repeats a refused command would keep the node collecting.
    const isPaused = this.#now() < (isLastRoom ? this.#lastRoomPauseEnd : this.#commandPauseEnd);
    if (use !== undefined && !isPaused) {
      this.#measureWithoutGarbage();
      use = exhausted(HEAP_EXHAUSTED, isLastRoom ? LAST_ROOM_UP_TO : BORROWED_UP_TO);
    }
    if (use === undefined) {
      this.#inUseWithCommand = source.inUse();
      return;
    }
    // The cleanup is due at once, or at the end of a pause that has already begun.
    this.#cleanupAt = Math.min(this.#cleanupAt, this.#commandPauseEnd);
    if (!isPaused) this.#commandPauseEnd = this.#now() + COMMAND_PAUSE_FACTOR * this.#collection.ms;
    if (!isPaused && isLastRoom) this.#lastRoomPauseEnd = this.#commandPauseEnd;
    const remedy = `request less at once, or ${REMEDIES[use.kind]}`;
    throw new MerganserError('OUT_OF_MEMORY', `with this command, the node needs ${describeUse(use)}: ${remedy}`);
  }

  /** How many bytes the process lacks if it needs so many more for a while; 0 if they fit. May collect garbage. */
  missingBytes(bytes: number): number {
    if (this.missingBytesWithGarbage(bytes) === 0) return 0;
    this.#acceptMeasurement(this.#measureWithoutGarbage());
    return this.#excessOver(BORROWED_UP_TO, bytes);
  }

  /** Like `missingBytes`, but collects no garbage, which therefore counts as used. */
  missingBytesWithGarbage(bytes: number): number {
    return this.#excessOver(COLLECT_FOR_COPY, bytes) === 0 ? 0 : this.#excessOver(BORROWED_UP_TO, bytes);
  }

  /** Checks that heap and process have room for so many bytes of objects for a while. Errors: OUT_OF_MEMORY. */
  checkRoomFor(bytes: number): void {
    const fitsHeap = (): boolean => bytes <= this.#source.measureHeap().roomBytes;
    if (!fitsHeap()) this.#acceptMeasurement(this.#measureWithoutGarbage());
    const isHeapShort = !fitsHeap();
    if (!isHeapShort && this.missingBytes(bytes) === 0) return;
    const use = isHeapShort ? this.#source.measureHeap() : this.#source.measureProcess();
    const cause = `about ${Math.round(bytes / 1e6)} MB are needed at once, and this node uses ${describeUse(use)}`;
    throw new MerganserError('OUT_OF_MEMORY', `${cause}: send the data in smaller parts, or ${REMEDIES[use.kind]}`);
  }

  /** Updates the decision. Called regularly, and when a peer reports its memory. */
  check(): void {
    if (this.#now() >= this.#cleanupAt) {
      this.#cleanupAt = Number.POSITIVE_INFINITY;
      this.#acceptMeasurement(this.#measureWithoutGarbage());
    }
    if (this.#now() - this.#last.at >= MEASURE_MS || this.#hasFullPauseEnded()) this.#measure();
    else this.#measureAfterGrowth();
    const refusal = this.#refusal();
    const isRefusing = refusal !== undefined;
    if (isRefusing === this.#isRefusing) return;
    this.#isRefusing = isRefusing;
    this.#options.onChange(refusal);
  }

  /**
   * Must be called before a write that needs memory. Returns how many more writes may follow before the next call.
   * Errors: OUT_OF_MEMORY.
   */
  admit(): number {
    if (this.#isFull && this.#shortage?.hasCollectedForWrite === false) {
      this.#shortage.hasCollectedForWrite = true;
      this.#acceptMeasurement(this.#measureWithoutGarbage());
    }
    this.#measureAfterGrowth();
    const refusal = this.#refusal();
    if (refusal !== undefined) throw refusal;
    const { limitBytes, usedBytes } = this.use;
    return Math.floor((limitBytes - usedBytes - this.#grownBytes) / MAX_WRITE_BYTES);
  }

  /**
   * Whether a frame of this size can be accepted. Tries the cheapest evidence first: the last measurement, a new one,
   * and then one after a garbage collection.
   */
  hasRoomFor(bytes: number): boolean {
    this.#measureAfterGrowth();
    if (this.#fits(bytes)) return true;
    this.#measure();
    if (this.#fits(bytes)) return true;
    const hasPaused = this.#now() - this.#collection.at >= MIN_PAUSE_FACTOR * this.#collection.ms;
    // Much growth overrides the pause: it is probably garbage, and postponing the frame would restart its whole
    // transfer.
    const hasGrown = this.#source.inUse() - this.#collection.inUseBytes >= COLLECT_AFTER_SHARE * this.use.limitBytes;
    if (hasPaused || hasGrown) this.#acceptMeasurement(this.#measureWithoutGarbage());
    return this.#fits(bytes);
  }

  /**
   * Problems for the operator, shown before writes are refused and while they are.
   * @param releasable memory that the node can release when it is needed, in bytes
   */
  problems(releasable = 0): string[] {
    const { limitBytes, usedBytes } = this.use;
    if (usedBytes - releasable < NEARLY_FULL * limitBytes && !this.#isFull) return [];
    const effect = this.#isFull ? 'writes are refused' : `from ${formatPercent(FULL)} on writes are refused`;
    return [
      `OUT_OF_MEMORY: this node uses ${describeUse(this.use)}; ${effect}: delete data, or ${REMEDIES[this.use.kind]}`,
    ];
  }

  /**
   * For a node that is about to serve: the cause and the remedy if its data fills it. Ends a refusal that only a peak
   * during its start has caused, although more than ACCEPTS_AGAIN may be in use.
   */
  checkBeforeServing(): string | undefined {
    this.#isFull &&= this.share >= FULL;
    return this.#describeShortage();
  }

  #describeShortage(): string | undefined {
    if (!this.#isFull) return undefined;
    return `this node uses ${describeUse(this.use)}: delete data, or ${REMEDIES[this.use.kind]}`;
  }

  /** The reason why writes are refused now; undefined if they are accepted. */
  #refusal(): MerganserError | undefined {
    const shortage = this.#describeShortage();
    if (shortage !== undefined) return new MerganserError('OUT_OF_MEMORY', shortage);
    const member = this.#options.fullMember();
    if (member === undefined) return undefined;
    const message = `${member.node} in ${member.region} uses ${formatPercent(member.share)} of its memory and has to hold every write, even if it is drained: delete data, restart that node with more memory, or stop it if the others have room`;
    return new MerganserError('OUT_OF_MEMORY', message);
  }

  /** By how much the process would exceed this share of its limit with so many more bytes. */
  #excessOver(share: number, bytes: number): number {
    const { usedBytes, limitBytes } = this.#source.measureProcess();
    return Math.max(0, usedBytes + bytes - share * limitBytes);
  }

  /** Growth since the last reliable measurement. */
  get #grownBytes(): number {
    return Math.max(0, this.#source.inUse() - this.#reliable.inUseBytes);
  }

  /** Whether a decoded frame of this length, the growth since the measurement and the reserve fit into the memory. */
  #fits(bytes: number): boolean {
    const { limitBytes, roomBytes } = this.use;
    const reserveBytes = RESERVE_BYTES + RESERVE_SHARE * limitBytes;
    return (bytes + this.#grownBytes) * HEAP_FACTOR + reserveBytes <= roomBytes;
  }

  /** Measures again if much of the free memory was used since the last time. */
  #measureAfterGrowth(): void {
    const { limitBytes, usedBytes } = this.use;
    const growthBytes = this.#source.inUse() - this.#last.inUseBytes;
    if (growthBytes > (limitBytes - usedBytes) * REMEASURE_AFTER_SHARE) this.#measure();
  }

  #measure(): void {
    const at = this.#now();
    const use = this.#source.measure();
    // Garbage does not matter if little memory is in use, or less than before.
    if (shareOf(use) < Math.max(NEARLY_FULL, this.share)) this.#acceptMeasurement(use);
    // Otherwise the growth may be garbage. The last decision stands until the next collection.
    else if (this.#isCollectionDue(use)) this.#acceptMeasurement(this.#measureWithoutGarbage());
    this.#last = { inUseBytes: this.#source.inUse(), at };
  }

  /** Whether a garbage collection is due: after enough growth, or while the node is full, after a pause. */
  #isCollectionDue(use: MemoryUse): boolean {
    // Deletions can have lowered the use since the last collection.
    const lowestShare = Math.min(this.#collection.leftShare, this.share);
    return this.#isFull ? this.#hasFullPauseEnded() : shareOf(use) - lowestShare >= COLLECT_AFTER_SHARE;
  }

  /** A full node pauses between its collections, so that they do not take most of its time. */
  #hasFullPauseEnded(): boolean {
    if (!this.#isFull || this.#shortage === undefined) return false;
    const { at, ms } = this.#collection;
    const longestMs = Math.max(MEASURE_MS, FULL_PAUSE_FACTOR * ms);
    return this.#now() - at >= Math.min(Math.max(at - this.#shortage.since, MIN_PAUSE_FACTOR * ms), longestMs);
  }

  #measureWithoutGarbage(): MemoryUse {
    const began = this.#now();
    this.#source.collectGarbage();
    const at = this.#now();
    const use = this.#source.measure();
    this.#collection = { leftShare: shareOf(use), inUseBytes: this.#source.inUse(), at, ms: at - began };
    return use;
  }

  /** Takes a measurement as reliable, and decides whether the node is full. */
  #acceptMeasurement(use: MemoryUse): void {
    this.#reliable = { use, inUseBytes: this.#source.inUse() };
    this.#isFull = shareOf(use) >= (this.#isFull ? ACCEPTS_AGAIN : FULL);
    if (shareOf(use) < ACCEPTS_AGAIN) this.#shortage = undefined;
    else this.#shortage ??= { since: this.#now(), hasCollectedForWrite: false };
  }
}

/** Used memory as a share of the limit, from 0 to 1. */
export function shareOf({ usedBytes, limitBytes }: MemoryUse): number {
  return usedBytes / limitBytes;
}

/** The error of a node that cannot start, because the memory has run out while it read its data folder. */
export function folderTooLarge(folder: string, { kind, limitBytes }: MemoryUse): MerganserError {
  const limit = `${LIMIT_NAMES[kind]} (${Math.round(limitBytes / 1e6)} MB)`;
  const cause = `the node cannot read ${folder}, because the data does not fit into ${limit}`;
  return new MerganserError('BAD_CONFIG', `${cause}. Nothing was changed; ${REMEDIES[kind]}`);
}

function describeUse(use: MemoryUse): string {
  const [used, limit] = [use.usedBytes, use.limitBytes].map((bytes) => Math.round(bytes / 1e6));
  return `${formatPercent(shareOf(use))} of ${LIMIT_NAMES[use.kind]} (${used} of ${limit} MB)`;
}

function formatPercent(share: number): string {
  return `${Math.round(100 * share)} %`;
}
