// Keeps a SQLite table equal to the keys with a prefix, however often this program or the node is killed.
// Usage: node sqlite-copy.mjs ws://127.0.0.1:7400 invoices: copy.sqlite
import { DatabaseSync } from 'node:sqlite';
import { createClient } from 'merganser/client';

const [url, prefix, file] = process.argv.slice(2);
const sql = new DatabaseSync(file);
sql.exec(`
  PRAGMA busy_timeout = 10000;
  PRAGMA journal_mode = WAL;
  CREATE TABLE IF NOT EXISTS keys (key TEXT PRIMARY KEY, value TEXT, listing INTEGER);
  CREATE TABLE IF NOT EXISTS progress (id INTEGER PRIMARY KEY, cursor TEXT, listing INTEGER);
  INSERT OR IGNORE INTO progress VALUES (1, '', 0);
  CREATE INDEX IF NOT EXISTS keys_by_listing ON keys (listing);`);
const put = sql.prepare('INSERT OR REPLACE INTO keys VALUES (?, ?, ?)');
const remove = sql.prepare('DELETE FROM keys WHERE key = ?');
const removeUnlisted = sql.prepare('DELETE FROM keys WHERE listing < ?');
const saveProgress = sql.prepare('UPDATE progress SET cursor = ?, listing = ?');
const saved = sql.prepare('SELECT cursor, listing FROM progress').get();

let { listing } = saved;
for await (const { changes, cursor, reset, more } of createClient(url).changes(prefix, { cursor: saved.cursor })) {
  // The rows and the cursor are saved together, so a kill loses either both or neither.
  sql.exec('BEGIN');
  // The old rows stay readable during a new listing, and those that it lacks are removed at its end.
  if (reset) listing++;
  for (const { key, value, deleted } of changes) {
    if (deleted) remove.run(key);
    else put.run(key, JSON.stringify(value ?? null), listing);
  }
  if (!more) removeUnlisted.run(listing);
  saveProgress.run(cursor, listing);
  sql.exec('COMMIT');
}
