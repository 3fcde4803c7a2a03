/**
 * Decides which modules share a file in a bundle. That affects speed, because V8 inlines a constant of the same file,
 * but loads an imported one at each use. So the package (bundle.config.ts) and the benchmarks (bench/bundle.ts) are
 * divided in the same way.
 */
import { relative, sep } from 'node:path';

interface Chunk {
  readonly name: string;
  /** Whether the module at this path belongs to the file. */
  readonly test: (id: string) => boolean;
}

/** Modules of the engine's layers that clients and commands need too. They must not load the whole engine for them. */
const SHARED = [
  'crdt/crdt',
  'crdt/bounded/escrow-parts',
  'crdt/schema',
  'crdt/settings',
  'store/features/collections/key-parts',
  'store/features/collections/schema',
  'store/features/totals/fields/reading',
  'store/features/totals/totals-request',
  'sync/scrub/name-list',
];

/** The files for the modules below `folder`, which is `src` or `dist`. A module goes to the first file that matches. */
export function chunksOf(folder: string): Chunk[] {
  const chunk = (name: string, paths: RegExp): Chunk => ({
    name,
    test: (id) => paths.test(relative(folder, id).replaceAll(sep, '/')),
  });
  return [
    chunk('base', new RegExp(`^(?:base/.*|${SHARED.join('|')})\\.[jt]s$`)),
    // The hot paths of a node.
    chunk('engine', /^(?:crdt|store)\//),
    // Parsing a file takes five times its size, which stays resident.
    chunk('sync', /^sync\//),
  ];
}
