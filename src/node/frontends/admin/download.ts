/**
 * An idle timeout for downloads. While a download is open, the node keeps earlier states of its data in memory. So a
 * download is aborted if it is not read for a minute, for example because it is piped into a pager.
 */
import { MerganserError } from '../../../base/error.js';
import type { Timers } from '../../runtime/timers.js';

const MAX_PAUSE_MS = 60_000;
/** Longer parts are split, so that a slow but active reader still requests the next part before the timeout. */
const MAX_PART_BYTES = 256 << 10;

/** Wraps `content` in an iterator that throws TIMEOUT if the reader waits more than MAX_PAUSE_MS between two parts. */
export function limitPauses(content: AsyncIterable<Uint8Array>, timers: Timers): AsyncIterableIterator<Uint8Array> {
  const parts = content[Symbol.asyncIterator]();
  let cancelTimeout: (() => void) | undefined;
  let hasTimedOut = false;
  /** The unsent end of a long part. */
  let rest: Uint8Array | undefined;
  const giveUp = (): void => {
    hasTimedOut = true;
    rest = undefined;
    void parts.return?.();
  };
  return {
    [Symbol.asyncIterator]() {
      return this;
    },
    async next() {
      cancelTimeout?.();
      if (hasTimedOut) throw new MerganserError('TIMEOUT', `the download was not read for ${MAX_PAUSE_MS / 1000} s`);
      const part = rest === undefined ? await parts.next() : { done: false as const, value: rest };
      if (part.done === true) return part;
      rest = part.value.length > MAX_PART_BYTES ? part.value.subarray(MAX_PART_BYTES) : undefined;
      cancelTimeout = timers.after(MAX_PAUSE_MS, giveUp);
      return { done: false, value: part.value.subarray(0, MAX_PART_BYTES) };
    },
    async return() {
      cancelTimeout?.();
      await parts.return?.();
      return { done: true, value: undefined };
    },
  };
}
