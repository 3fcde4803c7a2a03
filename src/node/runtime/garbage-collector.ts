/** Gives access to V8's function `gc` without a flag on the command line. */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { thisThread } from './this-thread.js';

/** Without options, it runs a full collection. A `last-resort` one also compacts the heap, and releases free pages. */
export type Gc = (options?: { readonly type: 'minor' | 'major'; readonly flavor?: 'last-resort' }) => void;

export function exposeGc(): Gc {
  // V8 offers `gc` only to contexts that are created while this flag is set.
  setFlagsFromString('--expose-gc');
  const gc = runInNewContext('gc') as Gc;
  // Flags apply to the whole process, and another thread may be between these two lines.
  if (thisThread.needs === undefined) setFlagsFromString('--no-expose-gc');
  return gc;
}
