/** Reports a call that works, but probably not as its author meant. The event `error` would end most programs. */
export function warn(message: string): void {
  console.warn(`merganser: ${message}`);
}
