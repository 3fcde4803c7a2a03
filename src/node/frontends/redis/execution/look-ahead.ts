/**
 * Prefetches the keys that the next requests of a pipeline name (store/replica/cells/prefetcher.ts). The requests are
 * not validated yet, and a wrong guess only costs time.
 */
import { type CommandApi, PREFETCH_BATCH } from '../../../../store/api/command-api.js';
import { Request } from '../resp/request.js';
import { NOT_SHORT, readShortRequest } from '../resp/short-request.js';
import { findCommand } from './command-table.js';

/** Fewer keys mostly stay in the CPU cache, and do not repay parsing each request twice. */
const MIN_KEYS = 32_768;
const MAX_NAME_BYTES = 256;
/** After a batch with nothing to gain, this many more are not examined. */
const SKIPPED_BATCHES = 16;

const upcoming = new Request();
const NO_BYTES = upcoming.bytes;
const KEYS = new Int32Array(PREFETCH_BATCH);

/** Examines a request and those behind it. Returns the number of later requests that need no further call. */
export function lookAhead(commands: CommandApi, first: Request): number {
  if (commands.indexedKeys < MIN_KEYS) return PREFETCH_BATCH;
  const { bytes, view } = first;
  let keys = noteKeys(commands, first, 0);
  let requests = 0;
  upcoming.bytes = bytes;
  upcoming.view = view;
  upcoming.keyPrefix = first.keyPrefix;
  for (let at = first.end(first.count - 1) + 2; Math.max(keys, requests) < PREFETCH_BATCH; requests++) {
    at = readShortRequest(bytes, at, upcoming);
    if (at === NOT_SHORT) break;
    keys = noteKeys(commands, upcoming, keys);
  }
  upcoming.bytes = NO_BYTES;
  if (!hasSeveralNames(keys)) return requests + (requests + 1) * SKIPPED_BATCHES;
  commands.prefetch(KEYS, keys);
  return requests;
}

/** Appends the hashes of a request's keys to the `noted` ones, and returns the new number. */
function noteKeys(commands: CommandApi, request: Request, noted: number): number {
  const keys = findCommand(request)?.command.keys;
  if (keys === undefined) return noted;
  const first = keys.first > 0 ? keys.first : (keys.countAt ?? request.count) + 1;
  const last = Math.min(keys.last < 0 ? request.count : Math.max(first, keys.last), request.count - 1);
  let count = noted;
  for (let i = first; i <= last && count < PREFETCH_BATCH && request.length(i) <= MAX_NAME_BYTES; i += keys.step ?? 1) {
    KEYS[count++] = commands.hashOfKey(request.keyPrefix === '' ? request.span(i) : request.keySpan(i));
  }
  return count;
}

function hasSeveralNames(keys: number): boolean {
  for (let i = 1; i < keys; i++) if (KEYS[i] !== KEYS[0]) return true;
  return false;
}
