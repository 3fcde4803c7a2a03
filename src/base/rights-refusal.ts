/** Tells whether a write is worth another attempt after INSUFFICIENT_RIGHTS. */

/** Marks a refusal that no retry can mend. The mark is text, because clients get only code and message. */
export const RIGHTS_ARE_DOWN = '. More needs a member that is down';

export function isFinalRefusal({ message }: Error): boolean {
  return message.endsWith(RIGHTS_ARE_DOWN);
}

/** For a refusal by a store of this process, a cheap test of whether the counter is still exhausted. */
export const STILL_EXHAUSTED: WeakMap<Error, () => boolean> = /* @__PURE__ */ new WeakMap();
