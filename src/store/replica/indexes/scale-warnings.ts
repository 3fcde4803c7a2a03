/**
 * The keys whose writers seem to have forgotten a scale. Such writes count units of the last place, and programs rely on
 * that, so they are only reported. A warning is local to its node, and ends with the key or the process.
 */
import { describeValue } from '../../../base/argument.js';

const MAX_WARNINGS = 20;

export class ScaleWarnings {
  /** Called once for each key. */
  onWarning: (key: string, message: string) => void = () => undefined;
  readonly #messages = new Map<string, string>();

  noteUnscaledWrite(key: string, scale: number): void {
    this.#note(
      key,
      `has the scale ${scale}, but a client writes it without one, so its 1 counts as ${unitOf(scale)}; pass scale: ${scale}, or scale: 0 if that is meant`,
    );
  }

  noteLateScale(key: string, scale: number): void {
    this.#note(
      key,
      `got the scale ${scale} while it had a sum, in which each 1 now counts as ${unitOf(scale)}; check its value`,
    );
  }

  /** Forgets the keys that do not exist any more. */
  list(exists: (key: string) => boolean): string[] {
    for (const key of this.#messages.keys()) if (!exists(key)) this.#messages.delete(key);
    return [...this.#messages.values()];
  }

  #note(key: string, text: string): void {
    if (this.#messages.size === MAX_WARNINGS || this.#messages.has(key)) return;
    const message = `${describeValue(key)} ${text}`;
    this.#messages.set(key, message);
    this.onWarning(key, message);
  }
}

function unitOf(scale: number): string {
  return (10 ** -scale).toFixed(scale);
}
