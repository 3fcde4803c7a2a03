/** Nodes that require credentials, and the access token of the guide's switch (docs/start/wallboard.md). */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { administratorHeader } from '../src/node/access/administrator-proof.js';
import { ClusterSecret, newSecret } from '../src/node/access/secret.js';

const SECRET = newSecret();
/** The last two rules are for the board, and for `waitForReplication`. */
const RULES = ['write:stats/*', 'write,delete:calls:*', 'write,delete:active:*', 'read:*', 'write:mark'];

/** Writes the secret into a folder, and returns the flags of a node that uses it. */
export function flagsOfSecret(folder: string): string[] {
  const file = join(folder, 'secret');
  writeFileSync(file, SECRET, { mode: 0o600 });
  return ['--secret-file', file];
}

export async function createToken(url: string): Promise<string> {
  const target = '/v1/admin/tokens';
  const request = { method: 'POST', body: JSON.stringify({ name: 'switch', allow: RULES }) };
  const authorization = administratorHeader(new ClusterSecret([SECRET]), { ...request, target });
  const answer = await fetch(url + target, { ...request, headers: { authorization } });
  const { token } = (await answer.json()) as { token?: string };
  assert(token !== undefined, `no token was created: status ${answer.status}`);
  return token;
}
