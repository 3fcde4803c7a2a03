/**
 * Shows the node's object storage: its size, its hit rate, and for each bucket the changes that still wait for their
 * upload to the backing store (S3 or a folder). The card is hidden while object storage is unused.
 */
import { setAttributes, card, h, setText, stackingRow, stackingTable } from './dom.js';
import { bytes, count } from './format.js';
import type { Status } from './status.js';

const TITLES = ['bucket', 'changes that its backing store lacks', 'since', 'last error'] as const;

export class ObjectsCard {
  readonly element: HTMLElement;
  readonly #rows: HTMLElement = h('tbody');
  readonly #table: HTMLElement = stackingTable(TITLES, { 'data-list': 'objects' }, this.#rows);
  readonly #note: HTMLElement = h('p', { class: 'note' });

  constructor() {
    this.element = card('Objects', { class: 'card wide', hidden: true }, this.#table, this.#note);
  }

  show({ objects }: Status): void {
    const { bytesInMemory, bytesOnDisk, hits, misses, uploads } = objects;
    const buckets = Object.entries(uploads);
    setAttributes(this.element, { hidden: bytesInMemory + bytesOnDisk + misses === 0 && buckets.length === 0 });
    setAttributes(this.#table, { hidden: buckets.length === 0 });
    this.#rows.replaceChildren(
      ...buckets.map(([bucket, { waiting, oldest, problem = '' }]) => {
        const since = oldest === undefined ? '' : new Date(oldest).toLocaleTimeString('en-GB');
        return stackingRow(TITLES, {}, ...[bucket, count(waiting), since, problem].map((text) => h('td', {}, text)));
      }),
    );
    const reads = hits + misses;
    const hitRate = reads === 0 ? '' : `; ${Math.round((100 * hits) / reads)} % of reads found their bytes here`;
    setText(this.#note, `${bytes(bytesInMemory)} in memory, ${bytes(bytesOnDisk)} on disk${hitRate}.`);
  }
}
