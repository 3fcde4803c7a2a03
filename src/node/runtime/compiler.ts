/**
 * Raises the inlining limits of V8's optimising compiler once Redis clients send real work. This happens only in a
 * dedicated server process: applications that embed a node keep their own V8 settings.
 *
 * A Redis command passes through dozens of tiny methods. V8 inlines only 920 bytes of them into one function, and calls
 * the others, which takes about a tenth of the time of the command. A higher limit has a price: compiling takes
 * longer, and on a small machine its threads delay the event loop during the first seconds under load.
 */
import { setFlagsFromString } from 'node:v8';

const FLAGS = [
  '--max-inlined-bytecode-size-cumulative=4000',
  // Small functions are exempt from that limit. Otherwise the innermost ones, which run most often, remain calls.
  '--max-inlined-bytecode-size-small=200',
  '--max-inlined-bytecode-size-absolute=16000',
];

/** A few probes do not justify the compiler's memory, and no command is optimised this early. */
export const COMMANDS_BEFORE_INLINING: number = 500;

let mayRaiseLimit = false;

/** Enables `inlineMoreCalls`. Called by `merganser start`, where the process runs nothing but a node. */
export function permitMoreInlining(): void {
  mayRaiseLimit = true;
}

/**
 * Raises the limits once, if that is permitted. Side effect: after a V8 flag has
 * changed, Node.js can no longer use the precompiled code of its built-in modules.
 */
export function inlineMoreCalls(): void {
  if (mayRaiseLimit) for (const flag of FLAGS) setFlagsFromString(flag);
  mayRaiseLimit = false;
}
