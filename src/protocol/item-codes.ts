/**
 * A client's message is a list of items (request.ts). These are the codes of the items that are not operations. They
 * form a module rather than an object, so that bundlers inline them.
 */

/** Gives a key a number, which later operations use instead of its name. */
export const define = 64;
export const subscribe = 65;
/** Ends a subscription, or a read that the client no longer waits for. */
export const unsubscribe = 66;
export const ping = 67;
/** Asks for the answers to writes that were executed before the client reconnected. */
export const confirm = 68;
/**
 * After a reconnect, resends session state that the node may lack: a share, a `stateSum`, or a collection's policy.
 */
export const repeatShare = 69;
/** The client's listeners have handled all values so far. */
export const receipt = 77;
/** The shortest time between two values of a subscription. */
export const throttle = 78;
/** The next `repeatShare` restores a write that was made this many milliseconds before the welcome. */
export const shareAge = 31;
/** Precedes the code of a write with an expiry. */
export const expiringWrite = 79;
/** These precede a write: its id, and then perhaps its scope; or the number under which another connection may have executed it. */
export const writeId = 29;
export const repeatedWrite = 30;
