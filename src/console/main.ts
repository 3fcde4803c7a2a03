/**
 * The console: the web page that every node serves at `/`.
 *
 * The page is an ordinary client of the SDK, connected to the node that served it. Data comes from live subscriptions,
 * and information about the node from `/status`. During `merganser demo`, which simulates a call centre in several
 * regions, the page also uses the HTTP interface of the demo.
 */
import { connect } from '../client/index.js';
import { ActionsCard } from './actions-card.js';
import { CallCentre, whenCallsExist } from './call-centre.js';
import type { DemoState } from '../cli/demo/demo-state.js';
import { Demo } from './demo.js';
import { setAttributes, h } from './dom.js';
import { Head } from './head.js';
import { HealCard } from './heal-card.js';
import { Health } from './health.js';
import { HistoryCard } from './history-card.js';
import { KeysCard } from './keys-card.js';
import { logIn } from './login.js';
import { ObjectsCard } from './objects-card.js';
import { PartitionsCard } from './partitions-card.js';
import { PeersCard } from './peers-card.js';
import { RegionsCard } from './regions-card.js';
import { SlowCard } from './slow-card.js';
import { accessToken, follow, forgetToken, type Status } from './status.js';

const STATUS_INTERVAL_MS = 500;
const CONNECT_TIMEOUT_MS = 60_000;

/** The full page, made of panels called cards. The constructor adds the cards that need only `/status`. */
class Page {
  readonly #health = new Health();
  readonly #head = new Head();
  readonly #history = new HistoryCard();
  readonly #partitions = new PartitionsCard();
  readonly #peers = new PeersCard();
  readonly #actions = new ActionsCard();
  readonly #slow = new SlowCard();
  readonly #objects = new ObjectsCard();
  readonly #body: HTMLElement = h('div', { class: 'body' });
  /** This card and `#heal` exist only during the demo. `#showDemo` creates them. */
  #regions: RegionsCard | undefined;
  #heal: HealCard | undefined;
  /** Created by `fill`, once the client is connected. */
  #keys: KeysCard | undefined;
  /** The region of the node; undefined until the node has answered once. */
  #region: string | undefined;

  constructor(root: Element) {
    const cards = [this.#partitions, this.#history, this.#peers, this.#actions, this.#objects, this.#slow];
    this.#body.append(...cards.map(({ element }) => element));
    root.append(this.#health.element, this.#head.element, this.#body);
    // Poll the status. If a request is slow, `showDelay` is called while it is in flight, and `isSlow` is set
    // afterwards.
    follow<Status>(STATUS_INTERVAL_MS, () => './status', {
      show: (status, isSlow) => this.#showStatus(status, isSlow),
      showDelay: () => this.#health.showDelay(),
    });
  }

  /** Connects to the node, and adds the cards that show data. */
  async fill(): Promise<void> {
    const db = await connect(location.origin, { connectTimeout: CONNECT_TIMEOUT_MS, token: accessToken() });
    db.on('error', (error) => console.warn(error.message));
    const demo: Demo = new Demo(db, (state) => this.#showDemo(demo, state));
    this.#keys = new KeysCard(db);
    this.#body.append(this.#keys.element);
    whenCallsExist(db, () => this.#body.prepend(new CallCentre(db).element));
  }

  /** Updates the cards. `status` is undefined if the node does not answer, which marks the old content as stale. */
  #showStatus(status: Status | undefined, isSlow: boolean): void {
    this.#health.show(status, isSlow);
    setAttributes(this.#body, { 'data-stale': status === undefined });
    if (status === undefined) return;
    this.#head.show(status);
    this.#region = status.region;
    this.#history.show(status);
    this.#partitions.show(status);
    this.#peers.show(status);
    this.#actions.show(status);
    this.#objects.show(status);
    this.#slow.show(status);
    this.#keys?.show(status);
  }

  /** Creates or updates the demo's cards. `state` is undefined if the demo does not answer. */
  #showDemo(demo: Demo, state: DemoState | undefined): void {
    this.#health.showDemo(state);
    for (const card of [this.#regions, this.#heal])
      if (card !== undefined) setAttributes(card.element, { 'data-stale': state === undefined });
    if (state === undefined || this.#region === undefined) return;
    if (this.#regions === undefined) {
      this.#regions = new RegionsCard(demo, this.#region);
      this.#heal = new HealCard(demo);
      this.#peers.element.before(this.#regions.element, this.#heal.element);
    }
    this.#regions.show(state);
    this.#heal?.show(state);
  }
}

/** Shows a reduced page with only the list of keys, for an access token that may not read the status. */
async function showKeysOnly(root: Element): Promise<void> {
  const change = h('button', {}, 'Use another token');
  change.addEventListener('click', () => {
    forgetToken();
    location.reload();
  });
  const note = 'This access token shows keys only. The state of the cluster needs the permission admin or monitor. ';
  const body = h('div', { class: 'body' });
  root.append(h('p', { class: 'note' }, note, change), body);
  const db = await connect(location.origin, { connectTimeout: CONNECT_TIMEOUT_MS, token: accessToken() });
  body.append(new KeysCard(db).element);
}

// Entry point. `logIn` prompts for an access token if necessary, and resolves with the view that the token permits.
const root = document.querySelector('#page');
if (root !== null)
  void logIn(root).then((permitted) => (permitted === 'cluster' ? new Page(root).fill() : showKeysOnly(root)));
