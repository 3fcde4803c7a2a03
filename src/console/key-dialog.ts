/**
 * Shows a key with its whole value, and changes or deletes it. The node refuses changes that the access token does not
 * permit. `h(tag, attributes, ...children)` creates an HTML element.
 */
import type { Database } from '../client/index.js';
import { confirm } from './confirm.js';
import { h, setText } from './dom.js';
import { type Edit, editsOf } from './edits.js';
import { reasonOf } from './format.js';
import type { KeyValues } from './key-values.js';

/** Opens the dialog for a key. Does nothing if `values`, which reads keys for the page, does not know its type yet. */
export function showKey(db: Database, values: KeyValues, key: string): void {
  const type = values.typeOf(key);
  if (type !== undefined) new KeyDialog(db, values, key, type).open();
}

class KeyDialog {
  readonly #db: Database;
  readonly #values: KeyValues;
  readonly #key: string;
  readonly #value: HTMLElement = h('pre');
  readonly #result: HTMLElement = h('p', { class: 'note', role: 'status' });
  readonly #dialog: HTMLDialogElement;

  constructor(db: Database, values: KeyValues, key: string, type: string) {
    this.#db = db;
    this.#values = values;
    this.#key = key;
    const [remove, close] = [h('button', { class: 'danger' }, 'Delete key'), h('button', {}, 'Close')];
    remove.addEventListener('click', () => void this.#delete());
    close.addEventListener('click', () => this.#dialog.close());
    this.#dialog = h(
      'dialog',
      { 'aria-label': key },
      h('h2', {}, key),
      h('p', {}, h('a', { href: `./docs/reference/types/${type}.html` }, type)),
      this.#value,
      ...editsOf(type).map((edit) => this.#formOf(edit)),
      this.#result,
      // Gauges and presences get no Delete button: they belong to client sessions, so a node refuses to delete them.
      h('div', { class: 'buttons' }, type === 'gauge' || type === 'presence' ? undefined : remove, close),
    );
    this.#dialog.addEventListener('close', () => this.#dialog.remove());
  }

  open(): void {
    document.body.append(this.#dialog);
    this.#dialog.showModal();
    void this.#runAndReport(() => this.#refresh());
  }

  /** Builds the form for one change that the type offers. `input` is the placeholder, if the change takes a value. */
  #formOf({ label, input, apply }: Edit): HTMLElement {
    const field = h('input', { placeholder: input, 'aria-label': input, hidden: input === undefined });
    const form = h('form', { class: 'edit' }, field, h('button', {}, label));
    const change = async (): Promise<void> => {
      await apply(this.#db, this.#key, field.value);
      await this.#refresh();
    };
    form.addEventListener('submit', (event) => {
      event.preventDefault();
      void this.#runAndReport(change, 'Saved. All regions receive the change.');
    });
    return form;
  }

  async #refresh(): Promise<void> {
    setText(this.#value, await this.#values.readWhole(this.#key));
  }

  async #delete(): Promise<void> {
    const title = `Delete ${this.#key}`;
    const consequence = 'The key and its value are removed in all regions. This cannot be undone.';
    if (!(await confirm({ title, consequence, action: 'Delete' }))) return;
    if (await this.#runAndReport(() => this.#db.delete(this.#key))) this.#dialog.close();
  }

  /** Runs `work`, and shows either the message `success` or the error. Returns whether `work` succeeded. */
  async #runAndReport(work: () => Promise<unknown>, success = ''): Promise<boolean> {
    try {
      await work();
      setText(this.#result, success);
      return true;
    } catch (error) {
      setText(this.#result, reasonOf(error));
      return false;
    }
  }
}
