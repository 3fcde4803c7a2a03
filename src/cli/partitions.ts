/** `merganser partitions`: shows where the partitions are, pauses and resumes their moves, and resets lost ones. */
import { MerganserError } from '../base/error.js';
import { partitionOfKey } from '../base/hash-slot.js';
import type { PartitionsStatus } from '../sync/partitions/overview.js';
import { copiesOf, listPartitions } from '../sync/partitions/overview-text.js';
import { confirm } from './confirm.js';
import { describePartitions, describeRegion } from './partitions-text.js';
import { DEFAULT_ADDRESS, post, readStatus } from './request.js';

export interface PartitionsFlags {
  readonly at?: string;
  readonly key?: string;
  readonly json?: boolean;
  readonly yes?: boolean;
}

export type PartitionsAction = 'pause' | 'resume' | 'reset';

/** The result of the command, for programs and for people. */
type Output = readonly [json: object, text: string];

const PATH = '/v1/admin/partitions';
const EFFECTS = {
  pause: 'moves are paused in all regions, until merganser partitions resume; those that have begun are completed\n',
  resume: 'partitions move again\n',
};

export async function partitions(action: PartitionsAction | undefined, flags: PartitionsFlags): Promise<void> {
  const output = await perform(action, flags);
  if (output !== undefined)
    process.stdout.write(flags.json === true ? `${JSON.stringify(output[0], null, 2)}\n` : output[1]);
}

async function perform(
  action: PartitionsAction | undefined,
  { at = DEFAULT_ADDRESS, key, yes }: PartitionsFlags,
): Promise<Output | undefined> {
  if (action !== undefined && key !== undefined)
    throw new MerganserError('BAD_ARGUMENT', `${action} cannot be limited to one key; nothing was changed. Omit --key`);
  const { partitions: status, region } = await readStatus(at);
  if (status === undefined)
    throw new MerganserError('BAD_ARGUMENT', 'the cluster has no partitions, so each node holds all keys');
  if (action === 'reset') return reset(status, at, yes);
  if (action !== undefined) return [await post(at, `${PATH}/${action}`, {}), EFFECTS[action]];
  if (key === undefined) {
    const all = Array.from({ length: status.count }, (_, partition) => partition);
    return [status, `${describePartitions(status, all)}\n${describeRegion(status, region)}`];
  }
  const partition = partitionOfKey(key, status.count);
  return [{ key, partition, nodes: copiesOf(status, partition) }, describePartitions(status, [partition])];
}

async function reset({ lost, unavailable }: PartitionsStatus, at: string, yes?: boolean): Promise<Output | undefined> {
  if (lost.length === 0) {
    const hint =
      unavailable.length === 0
        ? ''
        : `. For the unavailable ${listPartitions(unavailable)}, start the nodes; only if they are gone for good, evict them first`;
    return [{ partitions: [] }, `nothing to do: no partition is lost${hint}\n`];
  }
  const consequence = `This gives up the data of ${listPartitions(lost)}. Clients will then find these keys missing, instead of getting an error.`;
  if (!(await confirm({ yes, consequence, question: 'Reset?' }))) return undefined;
  const answer = await post<{ partitions: number[] }>(at, `${PATH}/reset`, { partitions: lost });
  if (answer.partitions.length === 0) return [answer, 'nothing to do: no partition is lost any more\n'];
  return [answer, `reset ${listPartitions(answer.partitions)}; merganser restore brings back the keys of a backup\n`];
}
