/**
 * Adjusts the optimising compiler of V8 for a process that only runs a node, once it serves a Redis client.
 * Applications that embed a node keep their own settings.
 *
 * A Redis command passes through dozens of tiny methods. V8 inlines only 920 bytes of them into one function, and calls
 * the others, which takes about a quarter of the time of the command. A higher limit has a price: compiling takes twice
 * as long, and on a small machine its threads delay the event loop during the first seconds under load.
 */
import { setFlagsFromString } from 'node:v8';

const INLINED_BYTES = 4000;

let mayRaiseLimit = false;

/** Declares that this process only runs a node. */
export function permitMoreInlining(): void {
  mayRaiseLimit = true;
}

/** Raises the limit, if that is permitted. Afterwards, Node.js cannot use its precompiled modules. */
export function inlineMoreCalls(): void {
  if (mayRaiseLimit) setFlagsFromString(`--max-inlined-bytecode-size-cumulative=${INLINED_BYTES}`);
  mayRaiseLimit = false;
}
