/**
 * What Commander and the command line's texts use of Node.js, as far as a prompt reaches it. The build puts this module
 * in place of each module of Node.js that they import (scripts/console.config.ts).
 */
type Listener = (...values: unknown[]) => void;

export class EventEmitter {
  readonly #listeners = new Map<string, readonly Listener[]>();

  on(event: string, listener: Listener): this {
    this.#listeners.set(event, [...(this.#listeners.get(event) ?? []), listener]);
    return this;
  }

  emit(event: string, ...values: unknown[]): void {
    for (const listener of this.#listeners.get(event) ?? []) listener(...values);
  }

  listenerCount(event: string): number {
    return this.#listeners.get(event)?.length ?? 0;
  }
}

/** Stands for `process`. A prompt reaches none of the other default imports. */
export default { env: {}, stdout: {}, stderr: {} };
export const styleText = (_style: string, text: string): string => text;
export const stripVTControlCharacters = (text: string): string => text;
