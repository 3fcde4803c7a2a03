/** `merganser failover`: replaces lost voters, or moves the global port for Redis clients to another region. */
import { MerganserError } from '../base/error.js';
import { confirm } from './confirm.js';
import { DEFAULT_ADDRESS, post, readStatus } from './request.js';

export interface FailoverFlags {
  readonly to?: string;
  readonly at?: string;
  readonly yes?: boolean;
}

/** Longer than the node waits for the old region. */
const FAILOVER_MS = 30_000;

export async function failover({ to, at = DEFAULT_ADDRESS, yes }: FailoverFlags): Promise<void> {
  if (to === undefined) return takeOverDecisions(at, yes);
  const { node, redis } = await readStatus(at);
  if (redis?.primaryRegion === undefined)
    throw new MerganserError('BAD_ARGUMENT', `${node} has no primary region: start the nodes with --primary-region`);
  const from = redis.failoverFrom ?? redis.primaryRegion;
  const force = redis.failoverFrom !== undefined || !redis.reachesPrimaryRegion || redis.lacksMajority === true;
  const consequence = redis.lacksMajority
    ? `${from} cannot reach a majority of the regions. If they still run, they have a primary region of their own, and both grant locks until they are linked.`
    : `${node} cannot get the last writes of ${from}, so jobs can run again. If ${from} still runs, both regions grant locks until they are linked.`;
  if (force && !(await confirm({ yes, consequence, question: `Make ${to} the primary region?` }))) return;
  await post(at, '/v1/admin/failover', { to, force }, FAILOVER_MS);
  process.stdout.write(`${to} is the primary region\n`);
}

async function takeOverDecisions(at: string, yes: boolean | undefined): Promise<void> {
  const { node, decisions } = await readStatus(at);
  if (decisions?.obstacle === undefined)
    throw new MerganserError(
      'BAD_ARGUMENT',
      `${node} gets its decisions already; to move the global port, add --to REGION`,
    );
  const consequence = `${node} may lack the last decided writes. If the other voters still run, a condition can have two winners until they are linked.`;
  if (!(await confirm({ yes, consequence, question: `Let ${node} decide conditions?` }))) return;
  await post(at, '/v1/admin/failover', {}, FAILOVER_MS);
  process.stdout.write(`${node} decides conditions\n`);
}
