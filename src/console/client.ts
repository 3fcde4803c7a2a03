/** Creates the console's clients of the SDK. */
import { randomId } from '../client/connect-options.js';
import { createClient, type Database } from '../client/index.js';
import { CONSOLE_SESSION } from '../node/service/activity.js';
import { accessToken } from './status.js';

export function consoleClient(addresses: readonly string[]): Database {
  const db = createClient(addresses, { token: accessToken(), session: CONSOLE_SESSION + randomId() });
  db.on('error', (error) => console.warn(error.message));
  return db;
}
