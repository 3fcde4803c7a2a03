/**
 * The actions that operators need: compare all data, save a backup, prepare a restart, and remove a member that will
 * not return. They use the same HTTP interface as the commands `verify`, `backup`, `drain` and `evict`.
 */
import { confirm } from './confirm.js';
import { card, h, setText } from './dom.js';
import { bytes, count, duration, reasonOf } from './format.js';
import { download, request } from './request.js';
import type { Member, Status } from './status.js';

/** The part of a comparison with another node that the page shows. */
interface Verification {
  readonly node: string;
  readonly state: 'equal' | 'DIFFERENT' | 'not comparable yet';
  /** The reason why the data is not comparable yet. */
  readonly reason: string;
  /** Number of cells that differ. */
  readonly count: number;
}

export class ActionsCard {
  readonly element: HTMLElement;
  readonly #buttons: HTMLElement = h('div', { class: 'buttons' });
  readonly #evictions: HTMLElement = h('div', { class: 'buttons' });
  readonly #result: HTMLElement = h('p', { class: 'note', role: 'status', 'data-result': '' });
  /** The last status of the node, set by `show`. */
  #status: Status | undefined;
  /** The space-separated names of the members with an Evict button. The buttons are rebuilt only if this changes. */
  #evictable = '';

  constructor() {
    this.#buttons.append(
      this.#button('Compare all data', 'verify', () => this.#verify()),
      this.#button('Save a backup', 'backup', () => this.#backup()),
      this.#button('Drain for a restart', 'drain', () => this.#drain()),
    );
    this.element = card('Actions', { class: 'card wide actions' }, this.#buttons, this.#evictions, this.#result);
  }

  show(status: Status): void {
    this.#status = status;
    const down = status.members.filter(({ state }) => state === 'down');
    const names = down.map(({ node }) => node).join(' ');
    if (names === this.#evictable) return;
    this.#evictable = names;
    this.#evictions.replaceChildren(
      ...down.map((member) => this.#button(`Evict ${member.node}`, `evict ${member.node}`, () => this.#evict(member))),
    );
  }

  /**
   * @param name identifies the button in the page's markup
   * @param action returns the text that reports its result; undefined if the user has cancelled it
   */
  #button(label: string, name: string, action: () => Promise<string | undefined>): HTMLElement {
    const button = h('button', { 'data-action': name }, label);
    const run = async (): Promise<void> => {
      button.disabled = true;
      try {
        setText(this.#result, (await action()) ?? '');
      } catch (error) {
        setText(this.#result, `${label} failed: ${reasonOf(error)}`);
      } finally {
        button.disabled = false;
      }
    };
    button.addEventListener('click', () => void run());
    return button;
  }

  async #verify(): Promise<string> {
    setText(this.#result, 'Comparing the data of this node with that of all others …');
    const results = (await (await request('./v1/admin/verify', {})).json()) as Verification[];
    if (results.length === 0) return 'There is no other node to compare with.';
    return results.map(describe).join(' ');
  }

  async #backup(): Promise<string | undefined> {
    const consequence =
      'The file contains all keys and values, not encrypted: keep it where only operators can read it. It also contains the objects that no backing store has. The node continues to serve.';
    if (!(await confirm({ title: 'Save a backup', consequence, action: 'Save' }))) return undefined;
    setText(this.#result, 'Reading all data …');
    const size = await download('./v1/backup', `${this.#status?.cluster}.backup`);
    return `Saved ${bytes(size)}. Restore it with: merganser restore FILE`;
  }

  async #drain(): Promise<string | undefined> {
    const { node, incarnation, clients } = this.#status ?? {};
    const consequence = `The clients of ${node} (${clients?.connections ?? 0}) move to other nodes. Then ${node} serves no clients until you restart it. No data is lost.`;
    if (!(await confirm({ title: `Drain ${node}`, consequence, action: 'Drain' }))) return undefined;
    setText(this.#result, 'Waiting until another node has all data …');
    // A proxy could route the request to another node. With `recipient`, only the node shown here carries it out.
    await request('./v1/admin/drain', { recipient: { node, incarnation } });
    return `${node} is drained: other nodes have its keys and its clients. Restart it when you like. If it has a data folder, keep that: it can have the only copy of objects.`;
  }

  async #evict({ node, region, silentMs }: Member): Promise<string | undefined> {
    const consequence = `${node} in ${region} has been silent for ${duration(Math.round(silentMs / 1000))}. Writes that no other node has will be lost. First make sure that its process has ended and is not only disconnected.`;
    if (!(await confirm({ title: `Evict ${node}`, consequence, action: 'Evict' }))) return undefined;
    await request('./v1/admin/evict', { node, force: false });
    return `${node} is evicted. To bring it back, start it again: it receives all data.`;
  }
}

function describe({ node, state, count: cells, reason }: Verification): string {
  if (state === 'equal') return `${node} holds the same data.`;
  return state === 'DIFFERENT' ? `${node} holds different data in ${count(cells)} cells.` : `${node}: ${reason}.`;
}
