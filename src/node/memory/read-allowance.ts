/**
 * Keeps reads from making a node refuse writes. Exports and scans unpack pages, sort keys, keep earlier states and leave
 * holes in the process. Up to a limit, such memory does not count towards the share at which the node is full.
 *
 * The *overhead* is all memory besides the data and the JavaScript heap. Writes cause overhead too, so it counts as far
 * as it grows along with the data.
 */

/** Below this share of the limit, all overhead counts, so that the allowance is left for a node that is nearly full. */
const FROM_SHARE = 0.6;
const MAX_SHARE = 0.08;
/** No allowance is granted to a process that exceeds its limit by this factor. */
const MAX_PROCESS_SHARE = 1.1;

export interface Measurement {
  readonly usedBytes: number;
  readonly limitBytes: number;
  readonly dataBytes: number;
  readonly heapBytes: number;
  readonly processBytes: number;
}

export class ReadAllowance {
  #countedOverhead = Number.POSITIVE_INFINITY;
  /** The most data since the overhead last counted in full. */
  #peakData = 0;

  /** Returns the part of `usedBytes` that does not count. */
  update({ usedBytes, limitBytes, dataBytes, heapBytes, processBytes }: Measurement): number {
    const overhead = usedBytes - dataBytes - heapBytes;
    const allowed = this.#countedOverhead + Math.max(0, dataBytes - this.#peakData);
    const countsInFull = overhead <= allowed || dataBytes + allowed + heapBytes < FROM_SHARE * limitBytes;
    this.#countedOverhead = countsInFull ? overhead : allowed;
    this.#peakData = countsInFull ? dataBytes : Math.max(this.#peakData, dataBytes);
    if (processBytes > MAX_PROCESS_SHARE * limitBytes) return 0;
    return Math.min(overhead - this.#countedOverhead, MAX_SHARE * limitBytes);
  }
}
