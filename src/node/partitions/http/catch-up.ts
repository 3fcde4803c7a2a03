/**
 * Lets one copy fetch the latest writes of certain others, its *sources*, before it gets their clients (forwarder.ts).
 * The request is a fresh read with one more header.
 */
import type { IncomingHttpHeaders, ServerResponse } from 'node:http';
import { hasLeftOrWasEvicted } from '../../../sync/membership/member-table.js';
import type { MapNode } from '../../../sync/partitions/partition-map.js';
import { FRESH_MS } from '../../frontends/rest/requests.js';
import type { NodeParts } from '../../assembly/node-parts.js';
import { NodeUnreachable, type NodeRequests } from '../node-requests.js';
import { COPY_HEADER } from './call.js';

/** In a request, the sources. In an answer, those of them whose writes the copy may still lack. */
export const SOURCES_HEADER = 'merganser-sources';
const ANSWER_MS = 60_000;

/** Returns the sources whose writes the copy at `node` has. Errors: NodeUnreachable. */
export async function requestCatchUp(
  requests: NodeRequests,
  node: string,
  partition: number,
  sources: readonly MapNode[],
): Promise<{ received: string[]; hasTimedOut: boolean }> {
  const began = performance.now();
  const asked = { 'cache-control': 'no-cache', [SOURCES_HEADER]: listOf(sources.map((one) => one.node)) };
  const answer = await requests.send(node, { path: '/v1/keys/-', headers: asked, partition, timeoutMs: ANSWER_MS });
  const { headers } = answer.resume();
  if (headers[COPY_HEADER] === undefined) throw new NodeUnreachable(node, `it refuses partition ${partition}`, false);
  const hasTimedOut = performance.now() - began > FRESH_MS / 2;
  const isLacking = (source: MapNode): boolean => lists(headers, SOURCES_HEADER, source.node);
  return { received: sources.filter((one) => !isLacking(one)).map((one) => one.node), hasTimedOut };
}

/** Errors: SHUTTING_DOWN, and URIError for an invalid header. */
export async function answerCatchUp(
  { driver, engine, replicator, waits }: NodeParts,
  response: ServerResponse,
): Promise<void> {
  const { members, table } = replicator.membership;
  const sources = String(response.req.headers[SOURCES_HEADER]).split(', ').filter(Boolean).map(decodeURIComponent);
  const isLinked = (node: string): boolean => members.get(node)?.linkId !== undefined;
  // A copy that has ended can send nothing more, although its node may still report it.
  const hasEnded = (node: string): boolean => {
    const row = table.get(node);
    return row !== undefined && (hasLeftOrWasEvicted(row) || (row.announced === 'stopping' && !isLinked(node)));
  };
  const barrier = driver.beginBarrier();
  const lacking = (): string[] =>
    sources.filter((node) => !barrier.hasWritesOf(node, engine.replica.vv) && !hasEnded(node));
  await waits.waitUntil(() => !lacking().some(isLinked), FRESH_MS).finally(() => driver.endBarrier(barrier));
  response.writeHead(204, { [SOURCES_HEADER]: listOf(lacking()) }).end();
}

function listOf(names: readonly string[]): string {
  return names.map(encodeURIComponent).join(', ');
}

function lists(headers: IncomingHttpHeaders, header: string, name: string): boolean {
  return String(headers[header] ?? '')
    .split(', ')
    .includes(encodeURIComponent(name));
}
