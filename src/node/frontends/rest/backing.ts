/**
 * Requests to the backing store of a collection: the bucket, for example in S3, in which its documents are saved. These
 * requests wait for the network, so they are not executed like the other reads and writes of data.
 *
 *   POST /v1/backing/NAME/ID?save   saves a document to the backing store; without an id, all documents
 *   GET  /v1/backing/NAME/ID        loads a document, and returns it
 *   POST /v1/backing/NAME?load      loads all documents
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { type BackingRequest, checkCollectionName } from '../../../base/collection-name.js';
import { MerganserError } from '../../../base/error.js';
import { joinInSteps, type Steps } from '../../../base/steps.js';
import { checkBackingRequest } from '../../access/operations.js';
import type { Permissions } from '../../access/permissions.js';
import type { ConnectionMemory } from '../../memory/connection-memory.js';
import { connectionSignal } from '../../http/objects/connection-signal.js';
import { addressIn, takeSwitch } from '../../http/address.js';
import { encodeJson } from './json-answer.js';
import { JSON_TYPE, send } from './value-answers.js';
import type { Service } from '../../service/service.js';

const PATH = '/v1/backing/';

export function isBackingUrl(url = ''): boolean {
  return url.startsWith(PATH);
}

/**
 * Executes a request and sends its answer. Errors: BAD_ARGUMENT, NOT_ALLOWED, NOT_FOUND, and those of saving or
 * loading.
 */
export async function answerBacking(
  { waits }: Service,
  memory: ConnectionMemory,
  request: IncomingMessage,
  response: ServerResponse,
  permissions: Permissions,
): Promise<void> {
  const backingRequest = requestIn(request);
  checkBackingRequest(permissions, backingRequest);
  function* encode(result: unknown): Steps<Uint8Array | undefined> {
    return result === undefined ? undefined : yield* joinInSteps(yield* encodeJson(memory, result));
  }
  // Wait for the backing store, and encode the result as JSON. The signal aborts if the client disconnects.
  const body = await waits.useBacking(backingRequest, connectionSignal(response), encode);
  if (backingRequest.method === 'save') return void response.writeHead(204).end();
  if (body === undefined)
    throw new MerganserError('NOT_FOUND', `${backingRequest.name} has no document ${backingRequest.id}`);
  send(response, body, JSON_TYPE, ['cache-control', 'no-store']);
}

/** Parses a request into one of the forms listed at the top of this file. Errors: BAD_ARGUMENT, BAD_KEY. */
function requestIn({ method: verb, url = '' }: IncomingMessage): BackingRequest {
  const { key = '', element: id, parameters } = addressIn(url);
  const name = checkCollectionName(key);
  // Summarise the request as a string, such as 'POST one save'. A switch that is off, as in `?load=false`, appears as
  // 'false', so the request matches no form and is refused.
  const methods = [...parameters.keys()].map((method) => takeSwitch(parameters, method) && method);
  const form = [verb, id === undefined ? 'all' : 'one', ...methods].join(' ');
  // The method 'fresh' loads one document, unless it has an unsaved change, and returns it.
  if (form === 'GET one') return { method: 'fresh', name, id };
  if (form === 'POST one save' || form === 'POST all save') return { method: 'save', name, id };
  if (form === 'POST all load') return { method: 'load', name };
  const forms = `GET ${PATH}NAME/ID, or POST ${PATH}NAME/ID?save, ${PATH}NAME?save or ${PATH}NAME?load`;
  throw new MerganserError('BAD_ARGUMENT', `a request to a backing store is ${forms}`);
}
