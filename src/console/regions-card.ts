/**
 * The regions of the demo and the links between them: a picture in which the user can cut links, and a table with the
 * state of each region.
 *
 * The picture is drawn once. Updates change only classes and texts, so that a click never hits an element that was just
 * replaced.
 */
import type { DemoState, LinkState, RegionState } from '../cli/demo/demo-state.js';
import type { Demo } from './demo.js';
import { setAttributes, card, h, setText, svg } from './dom.js';
import { count } from './format.js';
import { colour } from './hue.js';
import { layoutOf, type Place } from './layout.js';

const RADIUS = 30;

interface DrawnLink {
  readonly group: SVGGElement;
  readonly button: HTMLButtonElement;
  /** The latest state, set by `#showLink`. A click uses it to choose between cutting and healing. */
  link: LinkState;
}

/** The elements of a region: its circle in the picture (`group`), its table row, and three cells of that row. */
interface DrawnRegion {
  readonly group: SVGGElement;
  /** Shows the number of simulated telephone calls that the region knows of. */
  readonly calls: Element;
  /** Shows how many writes of other regions have not arrived yet. */
  readonly lacks: Element;
  readonly digest: Element;
  readonly row: Element;
}

export class RegionsCard {
  readonly element: HTMLElement;
  readonly #demo: Demo;
  /** The region of this page. */
  readonly #ownRegion: string;
  readonly #links = new Map<string, DrawnLink>();
  readonly #regions = new Map<string, DrawnRegion>();
  readonly #picture: SVGSVGElement = svg('svg', {
    class: 'map',
    role: 'img',
    'aria-label': 'regions and the links between them, as in the table',
  });
  readonly #rows: HTMLElement = h('tbody');
  /** The text of the button that cuts or heals all links of this region. */
  readonly #isolateLabel: HTMLElement = h('span');
  readonly #buttons: HTMLElement = h('div', { class: 'buttons' });

  constructor(demo: Demo, own: string) {
    this.#demo = demo;
    this.#ownRegion = own;
    const head = h(
      'thead',
      {},
      h('tr', {}, ...['region', 'calls', 'lacks', 'digest of its data'].map((title) => h('th', {}, title))),
    );
    this.element = card(
      'Regions and links: cut a link, and both sides keep working',
      { class: 'card wide regions' },
      h(
        'div',
        { class: 'split' },
        this.#picture,
        h('div', {}, h('table', { class: 'figures' }, head, this.#rows), this.#buttons),
      ),
    );
    document.addEventListener('keydown', (event) => this.#handleShortcut(event));
  }

  show(state: DemoState): void {
    if (this.#links.size === 0) this.#draw(state);
    const down = new Set(state.regions.filter(({ running }) => !running).map(({ region }) => region));
    for (const link of state.links) {
      const isDown = link.ends.some((end) => down.has(end));
      this.#showLink(link, isDown);
    }
    for (const region of state.regions) this.#showRegion(region);
    setText(this.#isolateLabel, this.#ownLinks().every(({ cut }) => cut) ? 'Rejoin' : 'Isolate');
  }

  #ownLinks(): LinkState[] {
    return [...this.#links.values()].map(({ link }) => link).filter(({ ends }) => ends.includes(this.#ownRegion));
  }

  /** Cuts all remaining links of this page's region. If all are already cut, heals them instead. */
  async #toggleIsolation(): Promise<void> {
    const links = this.#ownLinks();
    const up = links.filter(({ cut }) => !cut);
    await Promise.all((up.length > 0 ? up : links).map((link) => this.#demo.toggle(link)));
  }

  /** Creates the picture, the table rows and the buttons. Called once, with the first state. */
  #draw({ links, regions }: DemoState): void {
    const { width, height, places } = layoutOf(regions.length);
    setAttributes(this.#picture, { viewBox: `0 0 ${width} ${height}` });
    const placeOf = (name: string): Place => places[regions.findIndex(({ region }) => region === name)] as Place;
    for (const [at, link] of links.entries())
      this.#drawLink(link, at + 1, placeOf(link.ends[0]), placeOf(link.ends[1]));
    for (const region of regions) this.#drawRegion(region, placeOf(region.region));
    const isolate = h('button', { 'data-isolate': this.#ownRegion }, this.#isolateLabel, ` ${this.#ownRegion}`);
    isolate.addEventListener('click', () => void this.#toggleIsolation());
    const kill = h(
      'button',
      { class: 'danger', 'data-kill': this.#ownRegion },
      h('kbd', {}, 'k'),
      `Kill ${this.#ownRegion}`,
    );
    kill.addEventListener('click', () => void this.#demo.kill(this.#ownRegion));
    this.#buttons.append(isolate, kill);
  }

  /**
   * Draws a link, and adds its button.
   * @param shortcut the digit that toggles the link on the keyboard, from 1; 10 stands for the digit 0
   */
  #drawLink(link: LinkState, shortcut: number, from: Place, to: Place): void {
    const [x, y] = [(from.x + to.x) / 2, (from.y + to.y) / 2];
    const line = { x1: from.x, y1: from.y, x2: to.x, y2: to.y };
    const group = svg(
      'g',
      { class: 'link' },
      // Invisible, but wide, so that the link is easy to click.
      svg('line', { class: 'click-area', ...line }),
      svg('line', { class: 'line', ...line }),
      svg('rect', { x: x - 31, y: y - 11, width: 62, height: 22, rx: 11 }),
      svg('text', { x, y: y + 4 }, `${link.roundTripMs} ms`),
    );
    const button = h('button', { 'data-link': link.name });
    const drawn: DrawnLink = { group, button, link };
    const toggle = (): void => void this.#demo.toggle(drawn.link);
    group.addEventListener('click', toggle);
    button.addEventListener('click', toggle);
    button.append(h('kbd', {}, String(shortcut % 10)), h('span'));
    this.#picture.append(group);
    this.#buttons.append(button);
    this.#links.set(link.name, drawn);
  }

  #drawRegion({ region, url }: RegionState, { x, y }: Place): void {
    const inPicture = svg('text', { x, y: y + 5, class: 'name' }, region);
    const group = svg('g', { class: 'region' }, svg('circle', { cx: x, cy: y, r: RADIUS }), inPicture);
    colour(group, region);
    const cells = { calls: h('td'), lacks: h('td'), digest: h('td', { class: 'digest' }) };
    // Link only to a local URL, because the URL is untrusted. The page reads the demo server's port from a key in the
    // database, so any client with write permission can point the page at another server.
    const hasHyperlink = region !== this.#ownRegion && /^http:\/\/127\.0\.0\.1:\d+\/?$/.test(url);
    const name = hasHyperlink ? h('a', { href: url, target: region }, region) : h('b', {}, region);
    const row = h('tr', { 'data-region': region }, h('td', {}, name), cells.calls, cells.lacks, cells.digest);
    this.#picture.append(group);
    this.#rows.append(row);
    this.#regions.set(region, { group, row, ...cells });
  }

  /** @param isDown whether one of its regions is not running */
  #showLink(link: LinkState, isDown: boolean): void {
    const drawn = this.#links.get(link.name);
    if (drawn === undefined) return;
    drawn.link = link;
    const action = `${link.cut ? 'Heal' : 'Cut'} ${link.ends.join('–')}`;
    const outage = outageOf(link, isDown);
    setAttributes(drawn.group, { class: outage === undefined ? 'link' : `link ${outage}` });
    setAttributes(drawn.button, { class: link.cut ? 'cut' : undefined, 'data-cut': String(link.cut) });
    setText(drawn.button.lastElementChild as Element, action);
    setText(drawn.group.lastElementChild as Element, outage ?? `${link.roundTripMs} ms`);
  }

  #showRegion({ region, running, calls, lacks, digest }: RegionState): void {
    const drawn = this.#regions.get(region);
    if (drawn === undefined) return;
    setAttributes(drawn.group, { class: running ? 'region' : 'region away' });
    setAttributes(drawn.row, { class: running ? undefined : 'away' });
    setText(drawn.calls, calls === undefined || !running ? '—' : count(calls));
    setText(drawn.lacks, lacks === undefined || !running ? '—' : lacks === 0 ? 'nothing' : `${count(lacks)} writes`);
    setText(drawn.digest, running ? (digest?.slice(0, 8) ?? '—') : 'down');
    setAttributes(drawn.lacks, { class: lacks !== undefined && lacks > 0 ? 'warn' : undefined });
  }

  #handleShortcut(event: KeyboardEvent): void {
    const isTyping = event.target instanceof HTMLInputElement || document.querySelector('dialog') !== null;
    if (event.ctrlKey || event.metaKey || event.altKey || event.repeat || isTyping || !this.element.isConnected) return;
    if (event.key === 'p') void this.#demo.play();
    if (event.key === 'b') void this.#demo.burst();
    if (event.key === 'k') void this.#demo.kill(this.#ownRegion);
    // The digits 1 to 9 toggle the first nine links, and 0 the tenth. Test for a digit first, because `Number` would
    // read the space bar as 0.
    if (!/^\d$/.test(event.key)) return;
    const shortcut = event.key === '0' ? 10 : Number(event.key);
    const drawn = [...this.#links.values()][shortcut - 1];
    if (drawn !== undefined) void this.#demo.toggle(drawn.link);
  }
}

function outageOf(link: LinkState, isDown: boolean): 'cut' | 'down' | undefined {
  if (link.cut) return 'cut';
  return isDown ? 'down' : undefined;
}
