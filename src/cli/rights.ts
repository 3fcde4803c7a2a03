/** `merganser rights`: lists and recovers the rights of bounded counters that crashes of a server have frozen. */
import { quoted } from '../base/printable.js';
import type { FrozenRights } from '../node/cluster/frozen-rights.js';
import { confirm } from './confirm.js';
import { DEFAULT_ADDRESS, post, readStatus } from './request.js';
import { table } from './table.js';
import { serverOf } from './threads/plan.js';
import { ANY_TIME, withProgress } from './long-request.js';

const RISK =
  'If the node used rights just before it crashed, repeat those operations after the recovery, or the rights can be used twice.';

export interface RightsFlags {
  readonly at?: string;
  readonly prefix?: string;
  readonly recover?: boolean;
  readonly yes?: boolean;
  readonly json?: boolean;
}

export async function rights({
  at = DEFAULT_ADDRESS,
  prefix = '',
  recover = false,
  yes,
  json,
}: RightsFlags): Promise<void> {
  const { node, members } = await readStatus(at);
  const evicted = members.flatMap((one) => (one.state === 'evicted' ? one.node : []));
  const consequence = evicted.length === 0 ? RISK : `These evicted nodes must be off: ${evicted.join(', ')}. ${RISK}`;
  if (recover && !(await confirm({ yes, consequence, question: 'Recover the rights?' }))) return;
  const otherThreads = members.filter(
    (one) => one.node !== node && one.linked && serverOf(one.node) === serverOf(node),
  );
  const path = `/v1/admin/${recover ? 'recover' : 'rights'}`;
  const parts: FrozenRights[] = [];
  for (const address of [at, ...otherThreads.flatMap(({ addresses }) => addresses.slice(0, 1))])
    parts.push(await withProgress(address, post(address, path, { prefix }, ANY_TIME)));
  const declaredOff = [...new Set(parts.flatMap((part) => part.declaredOff ?? []))];
  const elsewhere = declaredOff.length > 0 ? [] : [...new Set(parts.flatMap((part) => part.elsewhere ?? []))];
  const found = {
    count: parts.reduce((sum, { count }) => sum + count, 0),
    counters: parts.flatMap(({ counters }) => counters).toSorted((a, b) => (a.key < b.key ? -1 : 1)),
    ...(elsewhere.length > 0 && { elsewhere }),
    ...(declaredOff.length > 0 && { declaredOff }),
  };
  if (json === true) process.stdout.write(`${JSON.stringify(found, null, 2)}\n`);
  else if (found.count > 0) process.stdout.write(describe(found, recover));
  else if (declaredOff.length === 0)
    process.stdout.write(`${node} has no frozen rights${prefix === '' ? '' : ' with this prefix'}\n`);
  if (json !== true && declaredOff.length > 0)
    process.stdout.write(`all rights of ${declaredOff.join(', ')} pass on as soon as the members are connected\n`);
  if (json !== true) for (const line of elsewhere) process.stdout.write(`${line}\n`);
}

function describe({ count, counters }: FrozenRights, areRecovered: boolean): string {
  const rows = counters.map(({ key, value, down, up }) => [quoted(key), `${value}`, `${down}`, `${up}`]);
  const more = count > rows.length ? `and ${count - rows.length} more\n` : '';
  const which = `the rights of ${count} counter${count === 1 ? '' : 's'}`;
  const result = areRecovered
    ? `recovered ${which}`
    : `${which} are frozen; once you have checked for lost debits, --recover makes them usable again`;
  return `${table(['key', 'value', 'to subtract', 'to add'], rows)}${more}${result}\n`;
}
