/** The operations of collections.ts on a table of SQLite in memory. */
import { DatabaseSync } from 'node:sqlite';
import { type Calls, callAt, idOf } from './calls.js';

export function sqliteCalls(): Calls {
  const db = new DatabaseSync(':memory:');
  db.exec('CREATE TABLE calls (id TEXT PRIMARY KEY, state TEXT, account TEXT, at REAL, "from" TEXT) WITHOUT ROWID');
  db.exec('CREATE INDEX by_state ON calls (state); CREATE INDEX by_account ON calls (account, at)');
  const set = db.prepare('INSERT OR REPLACE INTO calls VALUES (?, ?, ?, ?, ?)');
  const get = db.prepare('SELECT * FROM calls WHERE id = ?');
  const find = db.prepare('SELECT * FROM calls WHERE account = ? ORDER BY at LIMIT 10');
  const keys = db.prepare('SELECT id FROM calls WHERE id >= ? AND id < ? ORDER BY id');
  return {
    set(id, { state, account, at, from }) {
      set.run(id, state, account, at, from);
    },
    get: (i) => get.get(idOf(i)),
    find: (i) => find.all(callAt(i).account),
    keys: (i) => {
      const start = `${i % 1000}`.padStart(3, '0');
      return keys.all(start, `${start}:`).map((row) => (row as { readonly id: string }).id);
    },
  };
}
