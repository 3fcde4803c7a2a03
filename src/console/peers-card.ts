/**
 * Shows a table of the node's peers. For each direction of a link, it shows up to which time the receiver has the
 * sender's writes, how many keys are still to be sent, and the traffic.
 */
import { DEFAULT_PORT } from '../base/address.js';
import { flagsToShare } from '../sync/partitions/overview-text.js';
import { setAttributes, card, glossary, h, setText, stackingTable, stackingRow } from './dom.js';
import { ago, bytes, count, duration, lag } from './format.js';
import { Rates } from './rates.js';
import type { Member, Peer, Status } from './status.js';

const TITLES = [
  'region and node',
  'state',
  'data',
  'has our writes up to',
  'we have its writes up to',
  'round trip',
  'sent',
  'received',
] as const;
/** A lag above this is highlighted. Small lags are normal, because heartbeats report progress only once a second. */
const LATE_MS = 5_000;

/** Tooltips of the states. */
const STATES: Readonly<Record<Peer['state'], string>> = {
  live: 'connected; this node has all its writes',
  syncing: 'connected; sending writes that this node lacks',
  connecting: 'not connected at the moment',
  remote: 'not connected to this node, but reachable from others',
  down: 'not reachable from any node',
};

/** Further entries of the card's glossary. */
const WORDS: Readonly<Record<string, string>> = {
  equal: 'the last comparison of all data found no difference',
  'catching up': 'one of the two nodes lacks recent writes of the other; they arrive by themselves',
  'cut off': 'the two nodes have no link, so their data cannot be compared; both accept writes',
  DIFFERENT: 'both nodes have received the same writes but hold different data: an operator must act',
  'round trip': 'the time in which a message reaches the other node and its answer returns',
};

export class PeersCard {
  readonly element: HTMLElement;
  readonly #rows: HTMLElement = h('tbody');
  readonly #table: HTMLElement = stackingTable(
    TITLES,
    { class: 'figures', 'data-list': 'peers', hidden: true },
    this.#rows,
  );
  /** Lists the members that have no row in the table (see `memberText`). */
  readonly #others: HTMLElement = h('p', { class: 'note', 'data-list': 'others' });
  readonly #command: HTMLElement = h('code', {}, commandForPeer(location));
  /** Shown instead of the table while the cluster has no other node. */
  readonly #alone: HTMLElement = h(
    'div',
    { hidden: true },
    h('p', {}, 'No other region yet. Start one, and both will have the same data:'),
    h('pre', {}, this.#command),
  );
  readonly #words: HTMLElement = glossary({ ...STATES, ...WORDS });
  readonly #rates = new Rates();

  constructor() {
    this.element = card(
      'Other regions',
      { class: 'card wide peers' },
      this.#alone,
      this.#table,
      this.#others,
      this.#words,
    );
  }

  show({ node, peers, members, partitions }: Status): void {
    if (partitions !== undefined) setText(this.#command, commandForPeer(location, flagsToShare(partitions, 'other')));
    const others = members.filter((member) => member.node !== node && !peers.some((peer) => peer.node === member.node));
    setText(this.#others, others.map(memberText).join(' · '));
    setAttributes(this.#alone, { hidden: peers.length + others.length > 0 });
    for (const element of [this.#table, this.#words]) setAttributes(element, { hidden: peers.length === 0 });
    this.#rows.replaceChildren(...peers.map((peer) => this.#row(peer)));
  }

  #row(peer: Peer): HTMLElement {
    const { node, region, state, rttMs, sentBytes, receivedBytes, dialFailure } = peer;
    const reason = dialFailure === undefined ? '' : `: ${dialFailure.trouble} (${dialFailure.url})`;
    const isLinked = state === 'live' || state === 'syncing';
    return stackingRow(
      TITLES,
      { 'data-peer': node },
      h('td', {}, h('span', {}, region, ' ', h('small', {}, node))),
      h(
        'td',
        { 'data-cell': 'state' },
        h('span', { class: `state ${state}`, title: STATES[state] + reason }, state),
        silence(peer),
      ),
      agreementCell(peer),
      upToCell(peer.sentAgeMs, peer.keysToSend),
      upToCell(peer.receivedAgeMs, peer.keysToReceive),
      h('td', { 'data-cell': 'round trip' }, isLinked && rttMs > 0 ? lag(rttMs) : '—'),
      this.#traffic(`${node} sent`, sentBytes),
      this.#traffic(`${node} received`, receivedBytes),
    );
  }

  /** A table cell with a byte total and its current rate. `name` identifies the total's samples in `#rates`. */
  #traffic(name: string, total: number): HTMLElement {
    const rate = this.#rates.addSample(name, total, performance.now());
    const perSecond = rate === undefined || rate < 1 ? undefined : h('small', {}, `${bytes(Math.round(rate))}/s`);
    return h('td', { 'data-cell': 'traffic' }, bytes(total), perSecond);
  }
}

/** The command that starts a second node beside the one that serves this page. */
export function commandForPeer(
  { host, hostname, port, protocol }: Pick<Location, 'host' | 'hostname' | 'port' | 'protocol'>,
  flags = '--region other',
): string {
  const isLoopback = ['127.0.0.1', 'localhost', '[::1]'].includes(hostname);
  // A second node on the same machine needs a port of its own.
  const listen = isLoopback ? ` --listen 127.0.0.1:${(Number(port) || DEFAULT_PORT) + 1}` : '';
  return `npx merganser start ${flags}${listen} --join ${protocol.replace('http', 'ws')}//${host}`;
}

/** Whether the peer's data is equal to this node's, and the time of the last comparison. */
function agreementCell({ agreement, state: link }: Peer): HTMLElement {
  const { comparedAgeMs, differing, more } = agreement;
  const isCutOff = (link === 'connecting' || link === 'down') && agreement.state !== 'DIFFERENT';
  const state = isCutOff ? 'cut off' : agreement.state;
  const cells = `${count(differing.length)}${more ? ' and more' : ''} cells`;
  const text = state === 'DIFFERENT' ? `${state}: ${cells}` : state === 'unknown' ? '—' : state;
  const compared = comparedAgeMs === undefined ? 'not compared yet' : `compared ${ago(comparedAgeMs)}`;
  const tone = { equal: 'good', 'catching up': 'warn', 'cut off': 'warn', DIFFERENT: 'bad', unknown: undefined }[state];
  return h('td', { 'data-cell': 'agreement', class: tone, title: compared }, text);
}

/** A member that is not a peer: long unreachable, left or evicted. */
function memberText({ node, region, state, silentMs }: Member): string {
  const since = silentMs > 0 ? `, silent for ${duration(Math.round(silentMs / 1000))}` : '';
  return `${node} in ${region}: ${state}${since}`;
}

/** How long a peer without a link has been silent. */
function silence({ state, lagMs }: Peer): HTMLElement | undefined {
  return state === 'down' || state === 'connecting' ? h('small', {}, `silent for ${lag(lagMs)}`) : undefined;
}

/** The time up to which one node has the writes of the other, and the number of keys that are still to be sent. */
function upToCell(ageMs: number | undefined, keys: number | undefined): HTMLElement {
  const cell = h('td', { 'data-cell': 'through' }, ageMs === undefined ? '—' : ago(ageMs));
  if (ageMs !== undefined && ageMs > LATE_MS) setAttributes(cell, { class: 'warn' });
  if (keys !== undefined && keys > 0)
    cell.append(h('small', {}, `${count(keys)} ${keys === 1 ? 'key' : 'keys'} to go`));
  return cell;
}
