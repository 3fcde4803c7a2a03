/** What the tests of the comparison share. */
import { writeFile } from 'node:fs/promises';
import { inWorkers } from '../../scripts/compare/campaign.js';
import type { Order } from '../../scripts/compare/order.js';
import type { Jobs } from '../../scripts/compare/worker.js';
import { aFolder } from '../node/nodes.js';

export const PATIENT = { timeout: 1_800_000 };

/** The result of each program. Both sides are this build, unless the order names others. */
export async function resultsOf<Job extends keyof Jobs>(job: Job, order: Partial<Order>, workers = 1) {
  const results: Awaited<ReturnType<Jobs[Job]>>[] = [];
  await inWorkers(job, { previous: '.', present: '.', programs: [], ...order }, workers, (result, index) => {
    results[index] = result;
    return true;
  });
  return results;
}

/** A file with a row for each function. They must not use the variables around them. */
export async function aTable(...rows) {
  const file = `${await aFolder()}/table.mjs`;
  await writeFile(file, `export const INTENDED_DIFFERENCES = [${rows.map((row) => `{ intended: ${row} }`).join()}];`);
  return file;
}
