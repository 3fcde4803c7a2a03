/** `DELETE /v1/keys?prefix=…`. It waits for other regions and can take long, so it is not executed like other writes. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { checkWhole } from '../../../base/argument.js';
import { checkWholePrefix } from '../../../base/prefix.js';
import {
  checkPrefixDeletion,
  type PrefixDeletionAnswer,
  type PrefixDeletionRequest,
} from '../../../protocol/prefix-deletion.js';
import type { Permissions } from '../../access/permissions.js';
import { addressIn, refuseParameters, takeSwitch } from '../../http/address.js';
import { connectionSignal } from '../../http/objects/connection-signal.js';
import type { Service } from '../../service/service.js';
import { JSON_TYPE, send } from './value-answers.js';

/** Asks for the answer of one partition, which reports unreachable regions instead of failing. */
export const PARTIAL = '$partial';

export function isPrefixDeletion({ method, url = '' }: IncomingMessage): boolean {
  return method === 'DELETE' && /^\/v1\/keys(?:\?|$)/.test(url);
}

/** Errors: BAD_ARGUMENT, NOT_ALLOWED, MEMBER_DOWN, and those of the deletion. */
export async function answerPrefixDeletion(
  { waits: { erasure } }: Service,
  response: ServerResponse,
  permissions: Permissions,
): Promise<void> {
  const request = prefixDeletionIn(response.req);
  permissions.checkAll('delete', request.prefix);
  sendPrefixDeletion(response, request, await erasure.deletePrefix(request, connectionSignal(response)));
}

/** Errors: MEMBER_DOWN. */
export function sendPrefixDeletion(
  response: ServerResponse,
  { dryRun, isPartial }: ReturnType<typeof prefixDeletionIn>,
  answer: PrefixDeletionAnswer,
): void {
  if (!dryRun && !isPartial) checkPrefixDeletion(answer);
  send(response, `${JSON.stringify(answer)}\n`, JSON_TYPE, ['cache-control', 'no-store']);
}

/** Errors: BAD_ARGUMENT. */
export function prefixDeletionIn({ url = '' }: IncomingMessage): PrefixDeletionRequest & { isPartial: boolean } {
  const { parameters } = addressIn(url);
  const [prefix = '', limit] = [parameters.get('prefix'), parameters.get('limit')];
  const [dryRun, isPartial] = [takeSwitch(parameters, 'dry-run'), takeSwitch(parameters, PARTIAL)];
  parameters.delete('prefix');
  parameters.delete('limit');
  refuseParameters(parameters, ['prefix', 'dry-run', 'limit']);
  return {
    prefix: checkWholePrefix(prefix),
    dryRun,
    isPartial,
    limit: limit === undefined ? undefined : checkWhole('limit', Number(limit), 1),
  };
}
