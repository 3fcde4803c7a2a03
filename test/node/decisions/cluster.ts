import type { Database } from '../../../src/client/index.js';
import { createTestCluster } from '../../../src/testing/index.js';
import { atTheEnd } from '../nodes.js';

export async function regions<const Region extends string>(names: readonly Region[], options = {}) {
  const cluster = await createTestCluster({ regions: names, ...options });
  atTheEnd(() => cluster.close());
  return cluster;
}

/** 'done', or the code of the error, with a question mark if the write may be done. */
export function outcomeOf(write: Promise<unknown>) {
  return write.then(
    () => 'done',
    (error: { code: string; mayBeDone: boolean }) => error.code + (error.mayBeDone ? '?' : ''),
  );
}

export async function outcomesOf(writes: Promise<unknown>[]) {
  return (await Promise.all(writes.map(outcomeOf))).sort();
}

/** Creates a key, unless it exists. */
export function claim(db: Database, key: string, value = 'mine', options = {}) {
  return db.transaction((tx) => tx.register(key).set(value), { if: { [key]: '0' }, ...options });
}
