/**
 * `merganser status`: shows the state of nodes and their peers, as a table or as JSON. With several `--at`, it also
 * compares their data. Nodes that do not answer are listed with the reason.
 *
 * Exit status: 0 if all nodes are healthy; 1 if a node is unhealthy or not serving, or if the nodes hold different data
 * or form separate clusters; 2 if a node does not answer.
 */
import { styleText } from 'node:util';
import { MerganserError } from '../base/error.js';
import type { DetailedStatus, NodeStatus } from '../node/cluster/status.js';
import { DEFAULT_ADDRESS, UNREACHABLE, readStatus } from './request.js';
import { describeNode } from './status-text.js';
import { ANY_TIME, withProgress } from './long-request.js';

export interface StatusFlags {
  readonly at?: readonly string[];
  readonly json?: boolean;
  readonly digest?: boolean;
}

export async function status(flags: StatusFlags): Promise<void> {
  const urls = flags.at ?? [DEFAULT_ADDRESS];
  const answers = await Promise.all(urls.map((url) => readOrError(url, flags.digest === true)));
  const statuses = answers.filter((result): result is DetailedStatus => !(result instanceof MerganserError));
  const unreachable = answers.filter((result): result is MerganserError => result instanceof MerganserError);
  if (answers.length === 1 && unreachable[0] !== undefined) throw unreachable[0];
  const comparison = compare(statuses);
  if (flags.json === true) {
    const results = answers.map((result, i) =>
      result instanceof MerganserError ? { url: urls[i], code: result.code, detail: result.message } : result,
    );
    process.stdout.write(`${JSON.stringify(results.length === 1 ? results[0] : results, null, 2)}\n`);
  } else {
    const pages = answers.map((result) =>
      result instanceof MerganserError ? describeUnreachable(result) : describeNode(result),
    );
    const verdict = unreachable.length > 0 ? `${comparison.text} (of those that answered)` : comparison.text;
    process.stdout.write(pages.join('\n') + (statuses.length < 2 ? '' : `\n${verdict}\n`));
  }
  if (comparison.isDifferent || statuses.some(({ healthy, ready }) => !healthy || !ready)) process.exitCode = 1;
  if (unreachable.length > 0) process.exitCode = 2;
}

/** The status of a node, or the error if it cannot be reached. */
async function readOrError(url: string, withDigest: boolean): Promise<DetailedStatus | MerganserError> {
  try {
    // Both answers include the node's version vector (`vv`), which `compare` needs.
    if (withDigest) return await withProgress(url, readStatus<DetailedStatus>(url, '?digest', ANY_TIME));
    return await readStatus<DetailedStatus>(url, '?vv');
  } catch (error) {
    if (error instanceof MerganserError && UNREACHABLE.has(error.code)) return error;
    throw error;
  }
}

function describeUnreachable(error: MerganserError): string {
  return `${styleText('yellow', '!')} ${error.message}\n`;
}

/**
 * Compares the data of nodes. That is possible only if they have received the same writes, so that their version
 * vectors are equal. The data then differs if the digests differ, or if a node has found a difference to a peer.
 * Nodes of separate clusters count as different, because they never catch up.
 */
function compare(statuses: readonly DetailedStatus[]): { readonly isDifferent: boolean; readonly text: string } {
  const [separate] = statuses.flatMap((one) =>
    statuses.filter((other) => areSeparate(one, other)).map((other) => `${one.node} and ${other.node}`),
  );
  if (separate !== undefined) {
    const text = `SEPARATE: ${separate} do not know each other; to form one cluster, start one of them with --join`;
    return { isDifferent: true, text: styleText('red', text) };
  }
  const vectors = new Set(statuses.map(({ vv }) => canonical(vv ?? {})));
  if (vectors.size > 1)
    return { isDifferent: false, text: styleText('yellow', 'catching up: some nodes lack writes of others') };
  const digests = new Set(statuses.map(({ digest }) => digest));
  const hasKnownDifference = statuses.some(({ peers }) =>
    peers.some(({ agreement: { state } }) => state === 'DIFFERENT'),
  );
  if (digests.size > 1 || hasKnownDifference)
    return {
      isDifferent: true,
      text: styleText('red', 'DIFFERENT: the nodes have received the same writes but hold different data'),
    };
  // With partitions, only a digest or the agreement of the copies shows whether the nodes have the same writes.
  const names = new Set(statuses.map(({ node }) => node));
  const hasCopyBehind = ({ partitions, digest, peers }: DetailedStatus): boolean =>
    partitions !== undefined &&
    digest === undefined &&
    peers.some(({ node, agreement }) => names.has(node) && agreement.state !== 'equal');
  if (statuses.some(hasCopyBehind))
    return { isDifferent: false, text: styleText('yellow', 'catching up: some copies may lack writes of others') };
  const newcomer = statuses.find(({ joining }) => joining !== undefined);
  if (newcomer !== undefined)
    return { isDifferent: false, text: styleText('yellow', `catching up: ${newcomer.node} is still joining`) };
  const hasAllDigests = statuses.every(({ digest }) => digest !== undefined);
  const how = hasAllDigests
    ? 'all nodes hold the same data'
    : 'all nodes have received the same writes, and no difference is known';
  return { isDifferent: false, text: styleText('green', `equal: ${how}`) };
}

/** Whether two nodes serve, and neither has the other as a member. They then exchange no data. */
function areSeparate(one: NodeStatus, other: NodeStatus): boolean {
  const hasMember = ({ members }: NodeStatus, name: string): boolean =>
    members.some(({ node, state }) => node === name && state !== 'closed' && state !== 'evicted');
  return one.ready && other.ready && !hasMember(one, other.node) && !hasMember(other, one.node);
}

/** A version vector as a text that does not depend on the order of its entries. */
function canonical(vv: Readonly<Record<string, number>>): string {
  return JSON.stringify(Object.entries(vv).sort(([a], [b]) => (a < b ? -1 : 1)));
}
