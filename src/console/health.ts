/** Answers the first question of an operator: is the cluster healthy? */
import type { DemoState } from '../cli/demo/demo-state.js';
import { count } from './format.js';
import type { Status } from './status.js';

interface Verdict {
  readonly mood: 'good' | 'warn' | 'bad';
  readonly text: string;
}

/** If a peer lags by more than this, the cluster is shown as catching up. */
export const BEHIND_MS = 1_000;

/** Chooses the sentence. Trouble of this node takes precedence over the state of the cluster. */
export function verdictOn(status: Status | undefined, demo: DemoState | undefined): Verdict {
  if (status === undefined)
    return { mood: 'bad', text: 'This node does not answer. The page shows what it last reported.' };
  if (status.stopping !== undefined) {
    // A drained node has handed over its clients and data, but keeps running. Its text already begins with "drained".
    const isDrained = status.stopping.startsWith('drained');
    return { mood: 'warn', text: `This node is ${isDrained ? '' : 'stopping: '}${status.stopping}` };
  }
  if (status.refused !== undefined) return { mood: 'bad', text: `This node serves no clients: ${status.refused}` };
  if (!status.ready) return { mood: 'warn', text: `This node is starting: ${status.joining ?? 'joining its cluster'}` };
  return demo === undefined ? clusterVerdict(status) : demoVerdict(demo, status);
}

export function withDelay({ mood, text }: Verdict): Verdict {
  return { mood: mood === 'good' ? 'warn' : mood, text: `This node answers slowly. Its last report: ${text}` };
}

function clusterVerdict({ region, peers, problems, partitions }: Status): Verdict {
  if (partitions !== undefined && partitions.lost.length + partitions.unavailable.length > 0)
    return { mood: 'bad', text: 'The cluster is not healthy: some keys cannot be read or written.' };
  if (peers.some(({ agreement }) => agreement.state === 'DIFFERENT'))
    return { mood: 'bad', text: 'The cluster is not healthy: its nodes hold different data.' };
  const unlinked = peers.filter(({ state }) => state === 'connecting' || state === 'down').map(({ node }) => node);
  const cut = unlinked.length === 0 ? '' : `This node is cut off from ${unlinked.join(', ')}.`;
  if (problems.length > 0)
    return {
      mood: 'warn',
      text: `The cluster is not healthy: ${problems.length === 1 ? 'one problem needs' : `${problems.length} problems need`} attention. ${cut}`.trim(),
    };
  if (cut !== '') return { mood: 'warn', text: cut };
  if (peers.length === 0) return { mood: 'good', text: 'The cluster is healthy. This is its only node.' };
  // A `remote` peer has no link to this node, so its lag is not measured here.
  const behind = peers.filter(({ state, lagMs }) => state !== 'remote' && (state !== 'live' || lagMs > BEHIND_MS));
  if (behind.length > 0) {
    const names = behind.map(({ node }) => node).join(', ');
    return {
      mood: 'warn',
      text: `The cluster is catching up: ${names} and this node do not have the same writes yet.`,
    };
  }
  const regions = new Set([region, ...peers.map((peer) => peer.region)]).size;
  const where = regions === 1 ? 'one region' : `${regions} regions`;
  return {
    mood: 'good',
    text: `The cluster is healthy: ${peers.length === 1 ? 'both' : `all ${peers.length + 1}`} nodes in ${where} are up to date.`,
  };
}

/** The regions of the demo that a region reaches neither directly nor through others. */
export function cutOffFrom(own: string, { regions, links }: DemoState): string[] {
  const running = regions.filter((one) => one.running).map(({ region }) => region);
  const reached = new Set([own]);
  // The loop also visits the regions that it adds.
  for (const region of reached)
    for (const { cut, ends } of links)
      if (!cut && ends.includes(region)) for (const end of ends) if (running.includes(end)) reached.add(end);
  return regions.map(({ region }) => region).filter((region) => !reached.has(region));
}

/**
 * The verdict during the demo. The demo compares all running regions itself, and reports `same`, `apart` (writes are
 * still in flight) or `different` (the same writes have led to different data).
 */
function demoVerdict({ verdict, regions, links }: DemoState, { region }: Status): Verdict {
  const running = regions.filter((candidate) => candidate.running);
  const missing = regions.length - running.length;
  if (verdict === 'different') return { mood: 'bad', text: 'The regions hold different data: this must never happen.' };
  // One cut link isolates no region, because a third one relays the writes.
  const names = running.map((one) => one.region);
  const working = links.filter(({ cut, ends }) => !cut && ends.every((end) => names.includes(end)));
  const isolated = names.filter((name) => !working.some(({ ends }) => ends.includes(name)));
  if (names.length > 1 && isolated.length > 0) {
    const who = `${isolated.join(', ')} ${isolated.length === 1 ? 'is' : 'are'}`;
    return { mood: 'warn', text: `${who} cut off. Each side accepts writes, and they merge when the links return.` };
  }
  if (verdict === 'same' && missing === 0)
    return { mood: 'good', text: `The cluster is healthy: all ${regions.length} regions have equal data.` };
  if (verdict === 'same') {
    const down = missing === 1 ? 'One region is' : `${missing} regions are`;
    return { mood: 'warn', text: `${down} down. The others have equal data.` };
  }
  // The regions are `apart`. `lacks` counts the writes of other regions that have not reached this region.
  const lacks = running.find((other) => other.region === region)?.lacks ?? 0;
  const subject = lacks > 0 ? `${count(lacks)} writes of other regions are` : 'some writes of this region are';
  const where = lacks > 0 ? 'not here yet' : 'not in the others yet';
  return { mood: 'warn', text: `The regions are catching up: ${subject} ${where}.` };
}
