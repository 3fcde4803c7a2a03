/** Creates the console's clients of the SDK. */
import { randomId } from '../client/connect-options.js';
import { createClient, type Database } from '../client/index.js';
import { CONSOLE_SESSION } from '../node/service/activity.js';
import { accessToken } from './token.js';

const connections = new WeakMap<Database, number>();

/** When a client has last connected, by `performance.now`. */
export function connectedAt(db: Database): number {
  return connections.get(db) ?? Infinity;
}

export function consoleClient(addresses: readonly string[]): Database {
  const db = createClient(addresses, { token: accessToken(), session: CONSOLE_SESSION + randomId() });
  db.on('error', (error) => console.warn(error.message));
  db.on('connected', () => connections.set(db, performance.now()));
  return db;
}
