/** The server and the SDK of the previous release. */
import { join } from 'node:path';
import { buildOf, commandOf, PREVIOUS } from '../../scripts/previous.js';
import type { connect, Database } from '../../src/client/index.js';
import { atTheEnd } from '../node/nodes.js';

const BUILD = buildOf(PREVIOUS);
export const PREVIOUS_PROGRAM: string = commandOf(BUILD);

export async function aPreviousClient(url: string | readonly string[]): Promise<Database> {
  const sdk = (await import(/* @vite-ignore */ join(BUILD, 'dist/bundle/client.js'))) as { connect: typeof connect };
  const db = await sdk.connect(url, { connectTimeout: 60_000, timeout: Infinity, durableTimeout: Infinity });
  atTheEnd(() => db.close());
  return db;
}
