/** The last slow commands of clients, the newest first. The card is hidden until there are any. */
import type { SlowCommand, SlowCommands } from '../node/service/slow-commands.js';
import { setAttributes, card, h, setText, stackingRow, stackingTable } from './dom.js';
import { brief, count } from './format.js';
import { fetchJson, type Status } from './status.js';

const TITLES = ['command', 'key', 'duration', 'began', 'client'] as const;
const MAX_ROWS = 10;

export class SlowCard {
  readonly element: HTMLElement;
  readonly #rows: HTMLElement = h('tbody');
  readonly #note: HTMLElement = h('p', { class: 'note' });
  /** The number of slow commands when the list was last requested. */
  #count = 0;

  constructor() {
    const table = stackingTable(TITLES, { 'data-list': 'slow' }, this.#rows);
    this.element = card('Slow commands', { class: 'card wide', hidden: true }, table, this.#note);
  }

  /** Called with each polled status. The status only counts the slow commands, so a new count triggers a fetch. */
  show({ clients: { slowCommands } }: Status): void {
    if (slowCommands === this.#count) return;
    this.#count = slowCommands;
    void this.#refresh();
  }

  async #refresh(): Promise<void> {
    const slow = await fetchJson<SlowCommands>('./v1/admin/slowlog');
    // The node is unreachable, or the access token lacks the permission `admin`.
    if (slow === undefined) return;
    setAttributes(this.element, { hidden: slow.count === 0 });
    this.#rows.replaceChildren(...slow.commands.slice(0, MAX_ROWS).map(rowOf));
    setText(this.#note, `${count(slow.count)} commands took ${slow.thresholdMs} ms or longer since the node started.`);
  }
}

function rowOf({ type, method, key, durationMs, at, from }: SlowCommand): HTMLElement {
  const texts = [
    `${type}.${method}`,
    brief(key),
    `${count(Math.round(durationMs))} ms`,
    new Date(at).toLocaleTimeString('en-GB'),
    from,
  ];
  return stackingRow(TITLES, {}, ...texts.map((text) => h('td', {}, text)));
}
