/** The server and the SDK of the previous release. */
import { join } from 'node:path';
import { buildOf, commandOf, PREVIOUS, REFUSED } from '../../scripts/previous.js';
import type { connect, Database } from '../../src/client/index.js';
import { atTheEnd } from '../node/nodes.js';

export const PREVIOUS_PROGRAM: string = commandOf(buildOf(PREVIOUS));
export const REFUSED_PROGRAM: string = commandOf(buildOf(REFUSED));

export async function aPreviousClient(url: string | readonly string[]): Promise<Database> {
  const file = join(buildOf(PREVIOUS), 'dist/bundle/client.js');
  const sdk = (await import(/* @vite-ignore */ file)) as { connect: typeof connect };
  const db = await sdk.connect(url, { connectTimeout: 60_000, timeout: Infinity, durableTimeout: Infinity });
  atTheEnd(() => db.close());
  return db;
}
