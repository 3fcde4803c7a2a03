/**
 * Lists the keys that begin with a prefix, page by page, with their values, updated every second. A click on a key
 * shows its whole value and the changes that are possible (key-dialog.ts).
 */
import { type Database, MerganserError } from '../client/index.js';
import { setAttributes, card, h, setText, stackingTable, stackingRow } from './dom.js';
import { brief, duration, reasonOf } from './format.js';
import { showKey } from './key-dialog.js';
import { KeyValues } from './key-values.js';
import type { Status } from './status.js';
import { poll } from './status.js';

const TITLES = ['key', 'type', 'value'] as const;
const PAGE_KEYS = 50;
/** The length at which `brief` truncates a key. A tooltip shows longer keys in full. */
const MAX_KEY_CHARACTERS = 120;
const REFRESH_MS = 1_000;

export class KeysCard {
  readonly element: HTMLElement;
  readonly #db: Database;
  readonly #values: KeyValues;
  readonly #prefix: HTMLInputElement = h('input', {
    type: 'search',
    placeholder: 'Show only keys that begin with …',
    'aria-label': 'Show only keys that begin with',
    spellcheck: 'false',
  });
  readonly #rows: HTMLElement = h('tbody');
  readonly #note: HTMLElement = h('p', { class: 'note' }, 'reading …');
  readonly #previous: HTMLElement = h('button', { 'data-page': 'previous', hidden: true }, 'Previous');
  readonly #next: HTMLElement = h('button', { 'data-page': 'next', hidden: true }, 'Next');
  readonly #list: HTMLElement = h(
    'div',
    {},
    this.#prefix,
    stackingTable(TITLES, { class: 'keys', 'data-list': 'keys' }, this.#rows),
    this.#note,
    h('div', { class: 'buttons' }, this.#previous, this.#next),
  );
  /** Shown instead of the list while there are no keys. */
  readonly #instructions: HTMLElement = h(
    'div',
    { hidden: true },
    h('p', {}, 'No keys yet. Write the first one from Node.js or a web page:'),
    h('pre', {}, h('code', {}, firstWrite(location.origin))),
  );
  /** A stack of pagination cursors: the last key of each earlier page. The current page begins after the top one. */
  #earlierPages: readonly string[] = [];
  /** The last key of the current page, which the button "Next" pushes onto `#earlierPages`. */
  #lastKey = '';

  constructor(db: Database) {
    this.#db = db;
    this.#values = new KeyValues(db);
    this.element = card('Keys', { class: 'card wide' }, this.#instructions, this.#list);
    this.#prefix.addEventListener('input', () => void this.#turnTo([]));
    this.#previous.addEventListener('click', () => void this.#turnTo(this.#earlierPages.slice(0, -1)));
    this.#next.addEventListener('click', () => void this.#turnTo([...this.#earlierPages, this.#lastKey]));
    this.#rows.addEventListener('click', (event) => this.#openDialog(event.target as Element));
    // The last callback would show the result. It is empty, because `#refresh` updates the page itself.
    poll(
      REFRESH_MS,
      () => this.#refresh(),
      () => undefined,
    );
  }

  /** Called with each new status of the node. `keys` is the node's number of keys. */
  show(status: Status): void {
    const { keys } = status.partitions ?? status;
    setAttributes(this.#instructions, { hidden: keys > 0 });
    setAttributes(this.#list, { hidden: keys === 0 });
  }

  /** Shows another page. @param earlierPages the last key of each page before it */
  async #turnTo(earlierPages: readonly string[]): Promise<void> {
    this.#earlierPages = earlierPages;
    await this.#refresh();
  }

  async #refresh(): Promise<void> {
    const [prefix, earlierPages] = [this.#prefix.value, this.#earlierPages];
    try {
      // Request one extra key, to learn whether there is a next page.
      const keys = await this.#db.keys(prefix, { limit: PAGE_KEYS + 1, after: earlierPages.at(-1) ?? '' });
      const rows = await Promise.all(keys.slice(0, PAGE_KEYS).map((key) => this.#loadRow(key)));
      // Discard the result if the user has chosen another page or prefix meanwhile.
      if (earlierPages !== this.#earlierPages || prefix !== this.#prefix.value) return;
      // Go back one page if all keys of this page were deleted.
      if (keys.length === 0 && earlierPages.length > 0) return await this.#turnTo(earlierPages.slice(0, -1));
      this.#lastKey = keys[PAGE_KEYS - 1] ?? '';
      this.#showRows(rows);
      setAttributes(this.#previous, { hidden: earlierPages.length === 0 });
      setAttributes(this.#next, { hidden: keys.length <= PAGE_KEYS });
      const none = prefix === '' ? 'There are no keys.' : 'No key begins with this text.';
      setText(this.#note, keys.length === 0 ? none : '');
    } catch (error) {
      if (prefix !== this.#prefix.value) return;
      this.#showRows([]);
      for (const button of [this.#previous, this.#next]) setAttributes(button, { hidden: true });
      setText(this.#note, reasonOf(error) + hintFor(error));
    }
  }

  /** Replaces only rows that have changed, so that they can be clicked and selected at any time. */
  #showRows(rows: readonly HTMLElement[]): void {
    for (const [at, row] of rows.entries()) {
      const shown = this.#rows.children[at];
      if (shown === undefined) this.#rows.append(row);
      else if (!shown.isEqualNode(row)) shown.replaceWith(row);
    }
    while (this.#rows.children.length > rows.length) this.#rows.lastElementChild?.remove();
  }

  /** Opens the dialog for a key if the click has hit the key's button. */
  #openDialog(target: Element): void {
    const key = target.closest('button')?.closest<HTMLElement>('[data-key]')?.dataset['key'];
    if (key !== undefined) showKey(this.#db, this.#values, key);
  }

  /** Reads the type, a one-line value and the TTL of a key, and builds its table row. */
  async #loadRow(key: string): Promise<HTMLElement> {
    const [[type, value], ttl = Infinity] = await Promise.all([this.#values.readLine(key), this.#db.ttl(key)]);
    return stackingRow(
      TITLES,
      { 'data-key': key },
      h('td', { title: key.length > MAX_KEY_CHARACTERS ? key : undefined }, h('button', { class: 'link' }, brief(key))),
      h('td', {}, h('small', {}, ttl === Infinity ? type : `${type}, ${duration(Math.ceil(ttl / 1000))} left`)),
      h('td', {}, value),
    );
  }
}

/** Example code that writes a first key to this node. */
function firstWrite(origin: string): string {
  return [
    `import { connect } from 'merganser/client';`,
    `const db = await connect('${origin.replace('http', 'ws')}');`,
    `await db.counter('calls').increment();`,
  ].join('\n');
}

/** Advice to append to the error message if the access token may not list these keys. */
function hintFor(error: unknown): string {
  const isRefused = error instanceof MerganserError && error.code === 'NOT_ALLOWED';
  return isRefused ? '. Enter the beginning of keys that it may read.' : '';
}
