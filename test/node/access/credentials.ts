/** Nodes that require credentials, and requests with and without them. */
import { administratorHeader } from '../../../src/node/access/administrator-proof.js';
import { ClusterSecret, newSecret } from '../../../src/node/access/secret.js';
import type { MerganserNode, NodeOptions } from '../../../src/node/index.js';
import { aNode, urlOf } from '../nodes.js';

export const SECRET: string = newSecret();

export function aClosedNode(options: NodeOptions = {}): Promise<MerganserNode> {
  return aNode({ secret: SECRET, ...options });
}

export interface Reply {
  readonly status: number;
  readonly body: Readonly<Record<string, unknown>>;
}

export async function ask(url: string, init: RequestInit = {}): Promise<Reply> {
  const response = await fetch(url, init);
  const text = await response.text();
  return { status: response.status, body: text.startsWith('{') ? (JSON.parse(text) as Reply['body']) : { text } };
}

/** Sends a request as the command line does on a machine with the secret. */
export function administer(node: MerganserNode, path: string, body?: object, secret = SECRET): Promise<Reply> {
  const method = body === undefined ? 'GET' : 'POST';
  const content = { method, ...(body !== undefined && { body: JSON.stringify(body) }) };
  const headers = { authorization: administratorHeader(new ClusterSecret([secret]), { ...content, target: path }) };
  return ask(`${urlOf(node)}${path}`, { ...content, headers });
}

export async function aToken(
  node: MerganserNode,
  name: string,
  allow: readonly string[],
  ttl?: number,
): Promise<string> {
  const { body } = await administer(node, '/v1/admin/tokens', { name, allow, ttl });
  return String(body.token);
}
