/**
 * `merganser upgrade-check` and `merganser drain`: the steps before the restart of a node in a rolling upgrade. The
 * check runs in the newly installed program, so it also finds out whether the new release can link with the nodes that
 * still run the old one.
 */
import { styleText } from 'node:util';
import { DRAINED, type NodeStatus } from '../node/cluster/status.js';
import { listPartitions } from '../sync/partitions/overview-text.js';
import { OLDEST_PROTOCOL, PROTOCOL } from '../base/protocol-version.js';
import { requestHandover } from './members.js';
import { DEFAULT_ADDRESS, readStatus, post } from './request.js';
import { MerganserError } from '../base/error.js';

export interface UpgradeFlags {
  readonly at?: string;
  readonly json?: boolean;
  readonly partitions?: string;
}

export async function upgradeCheck({ at = DEFAULT_ADDRESS, json = false, partitions }: UpgradeFlags): Promise<void> {
  const status = await readStatus(at);
  const obstacles =
    partitions === undefined
      ? [...obstaclesIn(status), ...partitionObstacles(status)]
      : await splitObstacles(at, partitions);
  if (json)
    process.stdout.write(
      `${JSON.stringify({ node: status.node, safe: obstacles.length === 0, obstacles }, null, 2)}\n`,
    );
  else if (obstacles.length === 0 && partitions !== undefined)
    process.stdout.write(`${status.node} can be restarted with --partitions ${partitions} --repartition\n`);
  else if (obstacles.length === 0)
    process.stdout.write(`${status.node} can be restarted: the other nodes take its clients and data meanwhile\n`);
  else {
    const lines = obstacles.map((obstacle) => `  ${styleText('yellow', '!')} ${obstacle}\n`);
    process.stdout.write(`${status.node} should not be restarted now:\n${lines.join('')}`);
  }
  if (obstacles.length > 0) process.exitCode = 1;
}

async function splitObstacles(at: string, count: string): Promise<string[]> {
  if (!/^\d+$/.test(count)) throw new MerganserError('BAD_ARGUMENT', `--partitions is "${count}"; give a number`);
  try {
    return (await post<{ obstacles: string[] }>(at, '/v1/admin/partitions/check', { partitions: Number(count) }))
      .obstacles;
  } catch (error) {
    if (!(error instanceof MerganserError) || error.code !== 'NOT_FOUND') throw error;
    return ['it runs an earlier release: upgrade all nodes first'];
  }
}

/** The reasons why a restart would lose data, disturb clients or split the cluster. */
function obstaclesIn({ node, ready, joining, refused, stopping, members, problems, storage }: NodeStatus): string[] {
  // Nodes that have left (`closed`) or were evicted are still in the list, but are no members.
  const others = members.filter((member) => member.node !== node && !['closed', 'evicted'].includes(member.state));
  const obstacles: string[] = [...problems];
  // A drained node does not serve either, but that is the intended state before a restart.
  if (!ready && stopping !== DRAINED) obstacles.push(`${node} does not serve: ${joining ?? stopping ?? refused}`);
  for (const { node: name, state } of others)
    if (state === 'joining' || state === 'stopping' || state === 'leaving')
      obstacles.push(`${name} is ${state}; wait until only one node is away at a time`);
  if (!others.some(({ state, linked }) => state === 'alive' && linked))
    obstacles.push(
      storage === undefined
        ? 'no other node runs, and the data is in memory only: a restart would lose it'
        : 'no other node runs: clients would have to wait for the restart',
    );
  for (const { node: name, protocol } of others)
    if (protocol < OLDEST_PROTOCOL || protocol > PROTOCOL)
      obstacles.push(
        `${name} uses version ${protocol} of the protocol, this release versions ${OLDEST_PROTOCOL} to ${PROTOCOL}: they may not link`,
      );
  return obstacles;
}

function partitionObstacles({ node, partitions }: NodeStatus): string[] {
  if (partitions === undefined) return [];
  const { moves, nodes, paused } = partitions;
  const staying = nodes.filter((one) => one.node !== node && one.isUp && one.ending === undefined);
  const elsewhere = new Set(staying.flatMap((one) => one.partitions.serving));
  const sole = nodes.find((one) => one.node === node)?.partitions.serving.filter((one) => !elsewhere.has(one)) ?? [];
  const obstacles: string[] = [];
  if (sole.length > 0 && staying.length > 0)
    obstacles.push(`only ${node} serves ${listPartitions(sole)}: run merganser drain first`);
  if (moves.some(({ state }) => state === 'copying' || !paused))
    obstacles.push('partitions are moving; wait until merganser partitions shows no moves');
  return obstacles;
}

/**
 * Moves the clients and the data of a node to other nodes.
 * Errors: TIMEOUT if no other node takes the data; the node then continues to serve.
 */
export async function drain({ at = DEFAULT_ADDRESS }: UpgradeFlags): Promise<void> {
  const status = await readStatus(at);
  await requestHandover(status, at, '/v1/admin/drain', {});
  const condition =
    status.storage === undefined ? '' : ', with the same data folder: it can have the only copy of objects';
  process.stdout.write(
    `${status.node} is drained: other nodes have its keys and its clients. Restart it when you like${condition}\n`,
  );
}
