/** The last event of one partition's stream. It is parsed only for a merge, and only once. */
import { stringify } from '../../../base/json/json-text.js';

export const DATA_LINE = '\ndata: ';

export function idIn(event: string): string | undefined {
  return /^id: (.*)/.exec(event)?.[1];
}

export function dataIn(event: string): unknown {
  return JSON.parse(event.slice(event.indexOf(DATA_LINE) + DATA_LINE.length));
}

export class PartEvents {
  /** The characters of the last event. */
  length = 0;
  /** The last event, if it is an error. */
  problem: string | undefined;
  #unparsed: string | undefined;
  #value: unknown;
  /** The items of a list, by their JSON. */
  #items = new Map<string, unknown>();

  receive(event: string): void {
    this.length = event.length;
    this.problem = idIn(event) === '' ? event : undefined;
    this.#unparsed = event;
  }

  /** The unchanged items of a list keep their identity, so that a merge skips them. */
  get value(): unknown {
    if (this.#unparsed === undefined) return this.#value;
    const [value, former] = [dataIn(this.#unparsed), this.#items];
    this.#unparsed = undefined;
    if (!Array.isArray(value)) return (this.#value = value);
    this.#items = new Map();
    return (this.#value = value.map((item: unknown) => {
      const json = stringify(item);
      const kept = former.get(json) ?? item;
      this.#items.set(json, kept);
      return kept;
    }));
  }
}
