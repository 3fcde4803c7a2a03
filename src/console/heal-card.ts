/**
 * Shows the cost of a network partition in the demo. While links are *cut*, the card shows the writes on each side.
 * After they are *healed*, it shows the data transferred in each direction, compared with sending each write
 * individually. The figures come from the nodes' own counters (the demo's heal-report.ts).
 */
import type { DemoState, HealReport, Direction } from '../cli/demo/demo-state.js';
import type { Demo } from './demo.js';
import { setAttributes, card, h, setText, stackingTable, stackingRow } from './dom.js';
import { bytes, count, lag } from './format.js';

const TITLES = ['from → to', 'missing writes', 'cells', 'frames', 'sent', 'one by one'] as const;

const INTRO_TEXT =
  'Cut the regions in two, let both halves write, and heal the cut: each region then receives only the writes that it lacks, and this card shows how many bytes that took.';

export class HealCard {
  readonly element: HTMLElement;
  readonly #statusLine: HTMLElement = h('p', { class: 'note', 'data-apart': '' });
  readonly #rows: HTMLElement = h('tbody');
  readonly #table: HTMLElement;
  readonly #bars: HTMLElement = h('ul', { class: 'bars two' });
  readonly #foot: HTMLElement = h('p', { class: 'note' });
  #shownReport: HealReport | undefined;

  constructor(demo: Demo) {
    const play = h('button', { 'data-play': '' }, h('kbd', {}, 'p'), 'Cut in two, write, heal');
    play.addEventListener('click', () => void demo.play());
    const burst = h('button', { 'data-burst': '' }, h('kbd', {}, 'b'), 'Write 20,000 times in every region');
    burst.addEventListener('click', () => void demo.burst());
    this.#table = stackingTable(TITLES, { class: 'figures', 'data-list': 'heal', hidden: true }, this.#rows);
    this.element = card(
      'Data sent when a cut is healed',
      { class: 'card wide heal' },
      this.#statusLine,
      this.#table,
      this.#bars,
      this.#foot,
      h('div', { class: 'buttons' }, play, burst),
    );
  }

  show({ apart: currentCut, healed }: DemoState): void {
    if (currentCut !== undefined) {
      const written = Object.entries(currentCut.writes).map(([region, n]) => `${region} ${count(n)}`);
      setText(this.#statusLine, `Cut for ${lag(currentCut.forMs)}; written since: ${written.join(', ')}`);
    } else setText(this.#statusLine, healed === undefined ? INTRO_TEXT : headline(healed));
    setAttributes(this.#statusLine, { 'data-apart': currentCut === undefined ? 'no' : 'yes' });
    // The table and the bars change only with a new report.
    if (healed === undefined || healed.at === this.#shownReport?.at) return;
    this.#shownReport = healed;
    setAttributes(this.#table, { hidden: false });
    this.#rows.replaceChildren(
      ...healed.directions.filter(({ lacked, cells }) => lacked + cells > 0).map(directionRow),
    );
    const fullWidth = Math.max(1, healed.bytes, healed.bytesIfSentSingly);
    this.#bars.replaceChildren(
      bar('sent', healed.bytes, fullWidth),
      bar('the same writes, one by one', healed.bytesIfSentSingly, fullWidth),
    );
    setText(
      this.#foot,
      'One by one: the bytes that the client sent for each write, without key names, once per region that lacked it.',
    );
  }
}

function headline({ apartMs, tookMs }: HealReport): string {
  const took =
    tookMs === undefined ? 'some regions still lack writes' : `${lag(tookMs)} later all regions had all writes`;
  return `Cut for ${lag(apartMs)}, then healed: ${took}`;
}

function directionRow(direction: Direction): HTMLElement {
  const { from, to, lacked, cells, frames } = direction;
  const figures = [
    count(lacked),
    count(cells),
    count(frames),
    bytes(direction.bytes),
    bytes(direction.bytesIfSentSingly),
  ];
  return stackingRow(
    TITLES,
    { 'data-direction': `${from}-${to}` },
    h('td', {}, `${from} → ${to}`),
    ...figures.map((text) => h('td', {}, text)),
  );
}

/** A bar for `n` bytes. @param fullWidth the number of bytes that fills the whole width */
function bar(label: string, n: number, fullWidth: number): HTMLElement {
  const drawn = h('i');
  drawn.style.setProperty('--part', String(n / fullWidth));
  return h('li', {}, h('span', {}, label), drawn, h('b', {}, bytes(n)));
}
