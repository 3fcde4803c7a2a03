/**
 * Shows a table of the node's peers. For each direction of a link, it shows up to which time the receiver has the
 * sender's writes, how many keys are still to be sent, and the traffic.
 */
import { type ReactNode, useMemo, useState } from 'react';
import { DEFAULT_PORT } from '../../base/address.js';
import { formatBytes, formatSeconds } from '../../base/units.js';
import { flagsToShare } from '../../sync/partitions/overview-text.js';
import { ago, count, lag } from '../format.js';
import { BEHIND_MS } from '../health.js';
import { Rates } from '../rates.js';
import type { Member, Peer, Status } from '../status.js';
import { Card, Glossary, StackingTable } from '../ui/cards.js';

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
  'in flight': 'writes of the last second are on their way, which is normal while clients write',
  'catching up': 'one of the two nodes lacks recent writes of the other; they arrive by themselves',
  'cut off': 'the two nodes have no link, so their data cannot be compared; both accept writes',
  DIFFERENT: 'both nodes have received the same writes but hold different data: an operator must act',
  'round trip': 'the time in which a message reaches the other node and its answer returns',
};

export function PeersCard({ status: { node, peers, members, partitions } }: { readonly status: Status }): ReactNode {
  const [rates] = useState(() => new Rates());
  const rows = useMemo(() => peers.map((peer) => rowOf(peer, rates)), [peers, rates]);
  const others = members.filter((member) => member.node !== node && !peers.some((peer) => peer.node === member.node));
  return (
    <Card title="Other regions" className="wide peers">
      {peers.length + others.length === 0 && (
        <div>
          <p>No other region yet. Start one, and both will have the same data:</p>
          <pre>
            <code>{commandForPeer(location, partitions && flagsToShare(partitions, 'other'))}</code>
          </pre>
        </div>
      )}
      {peers.length > 0 && <StackingTable name="peers" className="figures" titles={TITLES} rows={rows} />}
      <p className="note" data-list="others">
        {others.map(memberText).join(' · ')}
      </p>
      {peers.length > 0 && <Glossary words={{ ...STATES, ...WORDS }} />}
    </Card>
  );
}

function rowOf(peer: Peer, rates: Rates) {
  const { node, region, state, rttMs, sentBytes, receivedBytes, dialFailure, lagMs } = peer;
  const reason = dialFailure === undefined ? '' : `: ${dialFailure.trouble} (${dialFailure.url})`;
  const isLinked = state === 'live' || state === 'syncing';
  const traffic = (direction: string, total: number) => {
    const rate = rates.addSample(`${node} ${direction}`, total, performance.now()) ?? 0;
    return cell('traffic', formatBytes(total), rate >= 1 && `${formatBytes(Math.round(rate))}/s`);
  };
  const stateText = (
    <span className={`state ${state}`} title={STATES[state] + reason}>
      {state}
    </span>
  );
  const cells = [
    {
      children: (
        <span>
          {region} <small>{node}</small>
        </span>
      ),
    },
    cell('state', stateText, (state === 'down' || state === 'connecting') && `silent for ${lag(lagMs)}`),
    agreementCell(peer),
    upToCell(peer.sentAgeMs, peer.keysToSend),
    upToCell(peer.receivedAgeMs, peer.keysToReceive),
    cell('round trip', isLinked && rttMs > 0 ? lag(rttMs) : '—', false),
    traffic('sent', sentBytes),
    traffic('received', receivedBytes),
  ];
  return { key: node, attributes: { 'data-peer': node }, cells };
}

function cell(name: string, content: ReactNode, detail: string | false) {
  return {
    'data-cell': name,
    children: (
      <>
        {content}
        {detail && <small>{detail}</small>}
      </>
    ),
  };
}

/** The command that starts a second node beside the one that serves this page. */
function commandForPeer(
  { host, hostname, port, protocol }: Pick<Location, 'host' | 'hostname' | 'port' | 'protocol'>,
  flags = '--region other',
): string {
  const isLoopback = ['127.0.0.1', 'localhost', '[::1]'].includes(hostname);
  // A second node on the same machine needs a port of its own.
  const listen = isLoopback ? ` --listen 127.0.0.1:${(Number(port) || DEFAULT_PORT) + 1}` : '';
  return `npx merganser start ${flags}${listen} --join ${protocol.replace('http', 'ws')}//${host}`;
}

/** Whether the peer's data is equal to this node's, and the time of the last comparison. */
function agreementCell({ agreement, state: link, lagMs }: Peer) {
  const { comparedAgeMs, differing, more } = agreement;
  const isCutOff = (link === 'connecting' || link === 'down') && agreement.state !== 'DIFFERENT';
  // The sentence at the top of the page calls such a peer up to date.
  const isInFlight = agreement.state === 'catching up' && link === 'live' && lagMs <= BEHIND_MS;
  const state = isCutOff ? 'cut off' : isInFlight ? 'in flight' : agreement.state;
  const cells = `${count(differing.length)}${more ? ' and more' : ''} cells`;
  const text = state === 'DIFFERENT' ? `${state}: ${cells}` : state === 'unknown' ? '—' : state;
  const compared = comparedAgeMs === undefined ? 'not compared yet' : `compared ${ago(comparedAgeMs)}`;
  const tone = {
    equal: 'good',
    'in flight': 'good',
    'catching up': 'warn',
    'cut off': 'warn',
    DIFFERENT: 'bad',
    unknown: undefined,
  }[state];
  return { ...cell('agreement', text, false), className: tone, title: compared };
}

/** A member that is not a peer: long unreachable, left or evicted. */
function memberText({ node, region, state, silentMs }: Member): string {
  const since = silentMs > 0 ? `, silent for ${formatSeconds(Math.round(silentMs / 1000))}` : '';
  return `${node} in ${region}: ${state}${since}`;
}

/** The time up to which one node has the writes of the other, and the number of keys that are still to be sent. */
function upToCell(ageMs: number | undefined, keys = 0) {
  const toGo = keys > 0 && `${count(keys)} ${keys === 1 ? 'key' : 'keys'} to go`;
  return {
    ...cell('through', ageMs === undefined ? '—' : ago(ageMs), toGo),
    className: (ageMs ?? 0) > LATE_MS ? 'warn' : undefined,
  };
}
