/** A trunk of circuits that several nodes share, and operations on bounded counters. */
import type { Bounded } from '../../src/store/data-types/handles/bounded.js';
import { code } from '../error-code.js';
import { Lab, type LabNode } from './lab.js';

const TRUNK = { min: 0, max: 480 };

export function trunkAt(node: LabNode): Bounded {
  return node.store.bounded('trunk', TRUNK);
}

/** Returns fully linked nodes with these names. Within one `region`, no rights move in advance. */
export function mesh(names: readonly string[], region?: string): { lab: Lab; nodes: LabNode[] } {
  const lab = new Lab();
  lab.region = region;
  const nodes = names.map((name) => lab.start(name));
  for (const { store } of nodes) store.rights.assignInitialRights();
  nodes.forEach((a, i) => {
    for (const b of nodes.slice(i + 1)) lab.link(a, b);
  });
  lab.run(100);
  return { lab, nodes };
}

/** Repeats the operation until it is refused. Returns the number of successes. */
export function most(operation: () => void): number {
  for (let done = 0; ; done++) {
    const refused = code(operation);
    if (refused === 'INSUFFICIENT_RIGHTS') return done;
    if (refused !== undefined) throw new Error(refused);
  }
}
