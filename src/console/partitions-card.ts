/** Shows the region as one: a grid of its partitions, its nodes with their shares, and the moves between them. */
import type { PartitionHolder, PartitionsStatus } from '../sync/partitions/overview.js';
import { copiesOf, describeBalance, describeLayout } from '../sync/partitions/overview-text.js';
import { card, glossary, h, setAttributes, setText, stackingRow, stackingTable } from './dom.js';
import { bytes, count, reasonOf } from './format.js';
import { request } from './request.js';
import type { Status } from './status.js';

const TITLES = ['node', 'state', 'weight', 'partitions', 'keys', 'memory'] as const;
/** Consecutive multiples of this angle give hues that are far apart. */
const GOLDEN_ANGLE = 137.5;
const WORDS = {
  square: 'a partition: a share of the keys. It has a stripe for each node of this region that holds a copy',
  'pale stripe': 'the copy does not serve: it is being fetched, loaded or dropped, or its node is down',
  'dashed border': 'the partition moves, or waits for its move',
  yellow: 'the region has too few copies of the partition',
  red: 'no node serves the partition, so requests for its keys fail',
};

export class PartitionsCard {
  readonly element: HTMLElement;
  readonly #summary = h('p', { 'data-partitions': 'summary' });
  readonly #progress = h('progress', { 'aria-label': 'progress of the rebalance' });
  readonly #grid = h('ul', { class: 'partition-grid' });
  readonly #rows = h('tbody');
  readonly #moves = h('p', { class: 'note' });
  readonly #button = h('button', { 'data-action': 'pause' });
  readonly #failure = h('p', { class: 'note', 'aria-live': 'polite' });
  #isPaused = false;
  /** Describes the content of the grid. It is replaced only after a change, so that a tooltip stays open. */
  #gridSource = '';

  constructor() {
    const table = stackingTable(TITLES, { class: 'figures', 'data-list': 'holders' }, this.#rows);
    const buttons = h('div', { class: 'buttons' }, this.#button);
    const parts = [this.#summary, this.#progress, this.#grid, table, this.#moves, buttons, this.#failure];
    this.element = card('Partitions', { class: 'card wide partitions', hidden: true }, ...parts, glossary(WORDS));
    this.#button.addEventListener('click', () => void this.#toggle());
  }

  show({ partitions: status, region }: Status): void {
    setAttributes(this.element, { hidden: status === undefined });
    if (status === undefined) return;
    const { keys, moves, paused, progress } = status;
    const near = status.nodes.filter((one) => one.region === region);
    const size = `${count(keys)} keys in ${describeLayout(status)}`;
    setText(this.#summary, `${size}, ${bytes(status.bytes)} in all: ${describeBalance(status)}.`);
    setAttributes(this.#progress, { value: progress, hidden: moves.length === 0 });
    this.#rows.replaceChildren(...near.map(holderRow));
    const running = moves.filter(({ state }) => state === 'copying');
    setText(
      this.#moves,
      running
        .map((move) => `${move.partition}: ${move.from} → ${move.to}, ${Math.floor(100 * move.progress)} %`)
        .join(' · '),
    );
    this.#isPaused = paused;
    setText(this.#button, paused ? 'Resume moves' : 'Pause moves');
    const source = JSON.stringify([
      status.nodes.map((one) => [one.node, one.isUp, one.ending, one.partitions]),
      moves.map(({ partition }) => partition),
      [region, status.lost, status.unavailable, status.underReplicated],
    ]);
    if (source === this.#gridSource) return;
    this.#gridSource = source;
    this.#grid.replaceChildren(...Array.from({ length: status.count }, (_, one) => square(status, near, one)));
  }

  async #toggle(): Promise<void> {
    try {
      await request(`./v1/admin/partitions/${this.#isPaused ? 'resume' : 'pause'}`, {});
      setText(this.#failure, '');
    } catch (error) {
      setText(this.#failure, `${this.#button.textContent} failed: ${reasonOf(error)}`);
    }
  }
}

function square(status: PartitionsStatus, near: readonly PartitionHolder[], partition: number): HTMLElement {
  const copies = copiesOf(status, partition);
  const fault = (['lost', 'unavailable', 'underReplicated'] as const).find((one) => status[one].includes(partition));
  const title = `partition ${partition}: ${copies.map(({ node, state }) => `${node} ${state}`).join(', ') || 'lost'}`;
  const stripes = near.flatMap(({ node }, at) =>
    copies.filter((one) => one.node === node).map(({ state }) => stripe(at, state)),
  );
  const isMoving = status.moves.some((move) => move.partition === partition);
  return h(
    'li',
    { title, 'aria-label': title, 'data-fault': fault, 'data-moving': isMoving },
    `${partition}`,
    h('div', {}, ...stripes),
  );
}

/** A mark in the colour of a node. @param at the position of the node in its region */
function stripe(at: number, state: string): HTMLElement {
  const mark = h('span', { class: 'stripe', 'data-state': state });
  mark.style.setProperty('--node-hue', String(160 + at * GOLDEN_ANGLE));
  return mark;
}

function holderRow(holder: PartitionHolder, at: number): HTMLElement {
  const { node, isUp, ending, weight, partitions, keys } = holder;
  const texts = [
    isUp ? (ending ?? 'up') : 'down',
    count(weight),
    count(Object.values(partitions).flat().length),
    count(keys),
    bytes(holder.bytes),
  ];
  return stackingRow(
    TITLES,
    { 'data-holder': node },
    h('td', {}, h('span', {}, stripe(at, 'serving'), ' ', node)),
    ...texts.map((text) => h('td', {}, text)),
  );
}
