/**
 * The parts of the console that follow `/status`: the health sentence and the head, which all pages have, and the cards
 * of single pages. During `merganser demo`, some cards also use the HTTP interface of the demo.
 */
import type { Database } from '../client/index.js';
import type { Permissions } from '../node/access/permissions.js';
import { ActionsCard } from './actions-card.js';
import { CallCentre, whenCallsExist } from './call-centre.js';
import type { DemoState } from '../cli/demo/demo-state.js';
import { Demo } from './demo.js';
import { setAttributes } from './dom.js';
import { Head } from './head.js';
import { HealCard } from './heal-card.js';
import { Health } from './health.js';
import { HistoryCard } from './history-card.js';
import { ObjectsCard } from './objects-card.js';
import { PartitionsCard } from './partitions-card.js';
import { PeersCard } from './peers-card.js';
import { RegionsCard } from './regions-card.js';
import { SlowCard } from './slow-card.js';
import { follow, type Status } from './status.js';

const STATUS_INTERVAL_MS = 500;

export class StatusCards {
  readonly #health = new Health();
  readonly #head = new Head();
  readonly #history = new HistoryCard();
  readonly #partitions = new PartitionsCard();
  readonly #peers = new PeersCard();
  readonly #actions = new ActionsCard();
  readonly #slow = new SlowCard();
  readonly #objects = new ObjectsCard();
  readonly #body: HTMLElement;
  /** This card and `#heal` exist only during the demo. `#showDemo` creates them. */
  #regions: RegionsCard | undefined;
  #heal: HealCard | undefined;
  #callCentre: CallCentre | undefined;
  #page = '';
  /** The region of the node; undefined until the node has answered once. */
  #region: string | undefined;

  constructor(root: Element, body: HTMLElement, db: Database, { isAdmin }: Permissions) {
    this.#body = body;
    this.#actions.element.hidden = !isAdmin;
    root.prepend(this.#health.element, this.#head.element);
    const stop = db.on('connected', () => {
      stop();
      const demo: Demo = new Demo(db, (state) => this.#showDemo(demo, state));
    });
    whenCallsExist(db, () => {
      this.#callCentre = new CallCentre(db);
      this.showPage(this.#page);
    });
    // Poll the status. If a request is slow, `showDelay` is called while it is in flight, and `isSlow` is set
    // afterwards.
    follow<Status>(STATUS_INTERVAL_MS, () => './status', {
      show: (status, isSlow) => this.#showStatus(status, isSlow),
      showDelay: () => this.#health.showDelay(),
    });
  }

  /** Shows only the cards of one page. */
  showPage(page: string): void {
    this.#page = page;
    const pages = {
      overview: [this.#regions, this.#heal, this.#callCentre, this.#history, this.#slow],
      objects: [this.#objects],
      cluster: [this.#partitions, this.#peers, this.#actions],
    };
    for (const [name, cards] of Object.entries(pages))
      for (const card of cards)
        if (name !== page) card?.element.remove();
        else if (card !== undefined) this.#body.append(card.element);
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
      this.showPage(this.#page);
    }
    this.#regions.show(state);
    this.#heal?.show(state);
  }
}
