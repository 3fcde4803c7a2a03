/** Finds the partition of a request for data. An invalid request goes to any partition, whose copy explains the mistake. */
import type { IncomingMessage } from 'node:http';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { isPlainObject } from '../../../base/argument.js';
import { documentPrefix } from '../../../base/collection-name.js';
import { openValue } from '../../../base/encoded-items.js';
import { decoded } from '../../../base/limited-decoding.js';
import { MAX_TRANSACTION_WRITES } from '../../../base/limits.js';
import { isSteps, type Steps } from '../../../base/steps.js';
import { commonPartition, hasHashTag } from '../../../protocol/partitions/scope.js';
import { type Address, addressIn, isDataUrl } from '../../http/address.js';
import { isPrefixDeletion } from '../../frontends/rest/prefix-deletion.js';
import { bodyValue } from '../../frontends/rest/request-body.js';
import type { Partitions } from '../partitions.js';
import { isRead } from './call.js';

/** A partition, or the kind of a request that concerns all of them (fan-out.ts). */
export type Destination = number | 'query' | 'take' | 'policy' | 'backing' | 'deletePrefix';

/** The partition that answers reads of a policy. */
export const POLICY_PARTITION = 0;

export function destinationOf(partitions: Partitions, request: IncomingMessage, address: Address): Destination {
  const key = routingKeyOf(address);
  if (key !== undefined) return partitions.of(key);
  const { resource, parameters } = address;
  const { method } = request;
  if (listsPrefix(resource) && isRead(request)) return 'query';
  if (isPrefixDeletion(request)) return 'deletePrefix';
  if (resource === 'backing' && method === 'POST') return 'backing';
  if (resource === 'collections') {
    if (isRead(request))
      return parameters.has('policy') || parameters.has('unique') || parameters.get('take') === ''
        ? POLICY_PARTITION
        : 'query';
    if (method === 'POST' && parameters.has('take')) return 'take';
    if (method === 'PUT' && parameters.has('policy')) return 'policy';
  }
  return anyPartition(partitions, request);
}

/** Errors: CROSS_PARTITION, and those of the body and its paths. */
export async function partitionOfTransaction(
  partitions: Partitions,
  request: IncomingMessage,
  body: Buffer,
): Promise<number> {
  let value = bodyValue(body, request.headers['content-type']);
  if (isSteps(value)) {
    const name = `a request of ${request.socket.remoteAddress}`;
    const steps = partitions.host.connectionMemory.countSteps(name, () => 4 * body.length, value as Steps<unknown>);
    let step = steps.next();
    for (; step.done !== true; step = steps.next()) await nextTurn();
    value = step.value;
  }
  const items = openValue(value);
  const keys = (Array.isArray(items) ? items.slice(0, MAX_TRANSACTION_WRITES) : []).flatMap((item) => {
    const fields = openValue(item);
    const path = isPlainObject(fields) ? decoded(fields['path']) : undefined;
    return typeof path === 'string' && isDataUrl(path) ? (routingKeyOf(addressIn(path)) ?? []) : [];
  });
  return commonPartition(keys, partitions.count) ?? anyPartition(partitions, request);
}

/** The key at an address, or a prefix with the hash tag that all its keys share. */
function routingKeyOf({ resource, key, element, parameters }: Address): string | undefined {
  if (key === undefined) return listsPrefix(resource) ? ifTagged(parameters.get('prefix') ?? '') : undefined;
  if (resource !== 'collections' && resource !== 'backing' && resource !== 'totals') return key;
  return element === undefined ? ifTagged(key) : documentPrefix(key) + element;
}

function ifTagged(prefix: string): string | undefined {
  return hasHashTag(prefix) ? prefix : undefined;
}

/** Spreads added documents over the partitions. A repeated request must reach the partition of the first one. */
function anyPartition(partitions: Partitions, { headers }: IncomingMessage): number {
  const idempotencyKey = headers['idempotency-key'];
  if (idempotencyKey !== undefined) return partitions.of(String(idempotencyKey));
  const served = partitions.map.partitions.filter((one) => partitions.map.servers(one).length > 0);
  return served[Math.floor(Math.random() * served.length)] ?? 0;
}

function listsPrefix(resource: string): boolean {
  return resource === 'keys' || resource === 'changes' || resource === 'totals';
}
