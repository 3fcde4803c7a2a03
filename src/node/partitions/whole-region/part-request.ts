/**
 * Sends a part (parts.ts) to another node, as an administrator: `POST /v1/parts/ACTION` (admin/backup.ts).
 * It has no timeout, because its streams can have any length. It fails when the node is down.
 */
import type { IncomingMessage } from 'node:http';
import { MerganserError } from '../../../base/error.js';
import type { Partitions } from '../partitions.js';

const MAX_PROBLEM_CHARACTERS = 16 << 10;

interface PartRequest {
  readonly partition: number;
  readonly task: { readonly action: string };
  readonly body: AsyncIterable<Uint8Array> | undefined;
}

/** Yields the answer. Errors: those of the other node and of the body; PARTITION_UNAVAILABLE if the connection fails. */
export async function* requestPart(
  partitions: Partitions,
  node: string,
  request: PartRequest,
): AsyncGenerator<Uint8Array, void, undefined> {
  const ended = new AbortController();
  let bodyError: unknown;
  async function* watch(body: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    try {
      yield* body;
    } catch (error) {
      if (error instanceof MerganserError) bodyError = error;
      ended.abort(error);
      throw error;
    }
  }
  const { partition, task, body } = request;
  const path = `/v1/parts/${task.action}?partition=${partition}&task=${encodeURIComponent(JSON.stringify(task))}`;
  try {
    const answer = await partitions.requests.send(node, {
      method: 'POST',
      path,
      body: body && watch(body),
      signal: ended.signal,
    });
    if (answer.statusCode !== 200) throw await refusalIn(answer);
    yield* answer;
  } catch (error) {
    ended.abort();
    if (bodyError !== undefined || error instanceof MerganserError) throw bodyError ?? error;
    const cause = `the request to ${node} for partition ${partition} has failed (${(error as Error).message})`;
    throw new MerganserError('PARTITION_UNAVAILABLE', `${cause}: see merganser partitions, and repeat the command`);
  }
}

async function refusalIn(answer: IncomingMessage): Promise<Error> {
  let text = '';
  for await (const chunk of answer.setEncoding('utf8')) if ((text += chunk).length > MAX_PROBLEM_CHARACTERS) break;
  const { code, detail } = JSON.parse(text) as { code: MerganserError['code']; detail: string };
  return new MerganserError(code, detail);
}
