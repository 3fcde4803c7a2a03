/**
 * `merganser verify`: compares the data of nodes and their peers now. Exit status: 0 no difference, 1 differences, 2 a
 * node cannot be reached, or a peer could not be compared.
 */
import { styleText } from 'node:util';
import { quoted } from '../base/printable.js';
import type { Verification } from '../node/cluster/waits.js';
import { DEFAULT_ADDRESS, post, readStatus } from './request.js';
import { confirm } from './confirm.js';
import { table } from './table.js';
import { ANY_TIME, withProgress } from './long-request.js';

export interface VerifyFlags {
  readonly at?: readonly string[];
  readonly json?: boolean;
  readonly repair?: boolean;
  readonly yes?: boolean;
}

const COLOURS = { equal: 'green', DIFFERENT: 'red', 'not comparable yet': 'yellow' } as const;

const REPAIR_CONSEQUENCE =
  'If two replicas hold different values for the same write, the repair has to guess: it keeps the value of the node that wrote it, or the larger number, or the state that has the trace of an old deletion. A correct value can be lost.';

export async function verify({
  at = [DEFAULT_ADDRESS],
  json = false,
  repair = false,
  yes,
}: VerifyFlags): Promise<void> {
  if (repair && !(await confirm({ yes, consequence: REPAIR_CONSEQUENCE, question: 'Repair?' }))) return;
  const results: { node: string; peers: readonly Verification[] }[] = [];
  const errors: unknown[] = [];
  for (const url of at) {
    try {
      const { node } = await readStatus(url);
      results.push({
        node,
        peers: await withProgress(url, post<Verification[]>(url, '/v1/admin/verify', { repair }, ANY_TIME)),
      });
    } catch (error) {
      errors.push(error);
    }
  }
  if (results.length === 0) throw errors[0];
  for (const error of errors) process.stderr.write(`${(error as Error).message}\n`);
  if (json) process.stdout.write(`${JSON.stringify(results, null, 2)}\n`);
  else for (const { node, peers } of results) process.stdout.write(describeResults(node, peers));
  const states = new Set(results.flatMap(({ peers }) => peers.map(({ state }) => state)));
  if (states.has('DIFFERENT')) process.exitCode = 1;
  else if (errors.length > 0 || states.has('not comparable yet')) process.exitCode = 2;
}

function describeResults(node: string, peers: readonly Verification[]): string {
  if (peers.length === 0) return `${node} has no peers\n`;
  const rows = peers.map((peer) => [peer.node, peer.region, styleText(COLOURS[peer.state], peer.state), remark(peer)]);
  const keys = peers.flatMap(({ node: other, differing }) =>
    differing.map(({ type, key, element }) => [other, type, quoted(key), element === undefined ? '' : quoted(element)]),
  );
  const list = keys.length === 0 ? '' : table(['peer', 'type', 'key', 'element'], keys);
  return `${styleText('bold', node)} compared with\n${table(['peer', 'region', 'state', ''], rows)}${list}`;
}

/** The last column of a peer's row. A cell is a key, or one element or field of a key. */
function remark({ state, reason, share, count, repaired }: Verification): string {
  if (state === 'not comparable yet') return reason;
  const compared = share === 1 ? '' : `${(share * 100).toFixed(1)} % compared, the rest is being written`;
  if (state === 'equal') return compared;
  return [`${count} cells`, compared, repaired > 0 ? `${repaired} repaired here` : '']
    .filter((text) => text !== '')
    .join('; ');
}
