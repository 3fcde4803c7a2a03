/**
 * Shows all counters with a common prefix as bars, sorted by value. A counter's name is its key without the prefix, and
 * `labels` maps names to the texts shown.
 */
import type { Database } from '../client/index.js';
import { h, setText } from './dom.js';
import { count } from './format.js';
import { poll } from './status.js';

/** The list of keys cannot be subscribed to, so it is polled at this interval. */
const KEYS_MS = 2_000;

export class CounterBars {
  readonly element: HTMLElement = h('ul', { class: 'bars' });
  readonly #values = new Map<string, number>();
  readonly #rows = new Map<string, { row: HTMLElement; bar: HTMLElement; value: HTMLElement }>();
  readonly #labels: Readonly<Record<string, string>>;

  constructor(db: Database, prefix: string, labels: Readonly<Record<string, string>>) {
    this.#labels = labels;
    const readKeys = (): Promise<string[]> => db.keys(prefix);
    poll(KEYS_MS, readKeys, (keys) => {
      for (const key of keys) {
        const name = key.slice(prefix.length);
        if (this.#values.has(name)) continue;
        this.#values.set(name, 0);
        db.counter(key).subscribe((n) => this.#update(name, n));
      }
    });
  }

  /** Stores the new value of a counter, then rescales and reorders all bars. */
  #update(name: string, n: number): void {
    this.#values.set(name, n);
    const highest = Math.max(1, ...this.#values.values());
    const sorted = [...this.#values].sort(([, a], [, b]) => b - a);
    for (const [at, [shownName, shownValue]] of sorted.entries()) {
      const { row, bar, value } = this.#ensureRow(shownName);
      setText(value, count(shownValue));
      bar.style.setProperty('--part', String(shownValue / highest));
      row.style.order = String(at);
    }
  }

  /** Returns the elements of a counter's bar, and creates them on first use. */
  #ensureRow(name: string): { row: HTMLElement; bar: HTMLElement; value: HTMLElement } {
    const existing = this.#rows.get(name);
    if (existing !== undefined) return existing;
    const bar = h('i');
    const value = h('b', {}, '0');
    const row = h('li', { 'data-name': name }, h('span', {}, this.#labels[name] ?? name), bar, value);
    this.#rows.set(name, { row, bar, value });
    this.element.append(row);
    return { row, bar, value };
  }
}
