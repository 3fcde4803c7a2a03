/**
 * Compares the data of the regions by their answers to `/status?digest`.
 *
 * A region's version vector (`vv`) has the number of the last write that it has from each writer (actor). So the
 * vectors show how many writes each region lacks. If no region lacks any, all digests (hashes of the data) must be
 * equal, because regions with the same writes have the same state.
 */
import { readLocalNode } from '../../node/cluster/node-request.js';
import type { DetailedStatus } from '../../node/cluster/status.js';
import type { DemoState } from './demo-state.js';

/** The data of one region, compared with all others. */
export interface View {
  readonly region: string;
  /** Writes that another region has and this one lacks. */
  readonly lacks: number;
  readonly digest: string;
}

export interface Verdict {
  /** 'apart': a region lacks writes. 'same': all data is equal. 'different': equal writes but unequal data, a bug. */
  readonly state: DemoState['verdict'];
  /** The common digest, if the state is 'same'. */
  readonly digest: string | undefined;
  readonly views: readonly View[];
}

type Answer = Pick<DetailedStatus, 'region' | 'vv' | 'digest'>;

/** @param counts what each running region shows. They can differ if a region has answered late, or not at all */
export function compare(answers: readonly Answer[], counts: readonly (number | undefined)[] = []): Verdict {
  // For each actor, the number of its last write that any region has.
  const lastWrites = new Map<string, number>();
  for (const { vv = {} } of answers) {
    for (const [actor, n] of Object.entries(vv)) lastWrites.set(actor, Math.max(n, lastWrites.get(actor) ?? 0));
  }
  const views = answers.map(({ region, vv = {}, digest = '' }) => {
    let lacks = 0;
    for (const [actor, n] of lastWrites) lacks += n - (vv[actor] ?? 0);
    return { region, lacks, digest };
  });
  const apart: Verdict = { state: 'apart', digest: undefined, views };
  if (views.some(({ lacks }) => lacks > 0)) return apart;
  if (new Set(views.map(({ digest }) => digest)).size > 1) return { state: 'different', digest: undefined, views };
  return new Set(counts).size > 1 ? apart : { state: 'same', digest: views[0]?.digest, views };
}

/** Reads the status at a URL; undefined if the node does not answer in time. */
export async function readNode(url: string, withinMs: number): Promise<DetailedStatus | undefined> {
  try {
    const response = await readLocalNode(url, withinMs);
    return response.ok ? ((await response.json()) as DetailedStatus) : undefined;
  } catch {
    return undefined; // unreachable, which is normal in the demo
  }
}
