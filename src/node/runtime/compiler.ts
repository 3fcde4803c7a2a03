/**
 * Raises the inlining limit of V8's optimising compiler when the first Redis client connects. This happens only in a
 * dedicated server process: applications that embed a node keep their own V8 settings.
 *
 * A Redis command passes through dozens of tiny methods. V8 inlines only 920 bytes of them into one function, and calls
 * the others, which takes about a quarter of the time of the command. A higher limit has a price: compiling takes twice
 * as long, and on a small machine its threads delay the event loop during the first seconds under load.
 */
import { setFlagsFromString } from 'node:v8';

const INLINED_BYTES = 4000;

let mayRaiseLimit = false;

/** Enables `inlineMoreCalls`. Called by `merganser start`, where the process runs nothing but a node. */
export function permitMoreInlining(): void {
  mayRaiseLimit = true;
}

/**
 * Raises the limit once, if that is permitted. Called for each Redis connection. Side effect: after a V8 flag has
 * changed, Node.js can no longer use the precompiled code of its built-in modules.
 */
export function inlineMoreCalls(): void {
  if (mayRaiseLimit) setFlagsFromString(`--max-inlined-bytecode-size-cumulative=${INLINED_BYTES}`);
  mayRaiseLimit = false;
}
