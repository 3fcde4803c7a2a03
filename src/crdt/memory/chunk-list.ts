/**
 * A list of chunks (chunk-pool.ts). Most logs and windows have one chunk, which then stands for its list, because an
 * array would take 56 bytes. A function that returns a list may have changed its argument.
 */
export type ChunkList = number | number[];

export const NO_CHUNKS: ChunkList = [];
/** Shorter lists get no spare capacity, which would exceed their content. */
const LONG_LIST = 16;

export function countChunks(list: ChunkList): number {
  return typeof list === 'number' ? 1 : list.length;
}

/** The index must exist. */
export function chunkAt(list: ChunkList, at: number): number {
  return typeof list === 'number' ? list : (list[at] as number);
}

export function lastChunk(list: ChunkList): number | undefined {
  return typeof list === 'number' ? list : list.at(-1);
}

export function chunksIn(list: ChunkList): readonly number[] {
  return typeof list === 'number' ? [list] : list;
}

export function mapChunks(list: ChunkList, convert: (chunk: number) => number): ChunkList {
  if (typeof list === 'number') return convert(list);
  return list.length === 0 ? NO_CHUNKS : list.map(convert);
}

export function withChunk(list: ChunkList, chunk: number): ChunkList {
  if (typeof list === 'number') return [list, chunk];
  if (list.length === 0) return chunk;
  if (list.length < LONG_LIST) return list.toSpliced(list.length, 0, chunk);
  list.push(chunk);
  return list;
}

/** Replaces the last chunk. */
export function withLastChunk(list: ChunkList, chunk: number): ChunkList {
  if (typeof list === 'number') return chunk;
  list[list.length - 1] = chunk;
  return list;
}

/** Replaces the chunk at an index, or fills an empty list. */
export function withChunksAt(list: ChunkList, at: number, chunks: ChunkList): ChunkList {
  if (typeof list === 'number' || list.length === 0) return chunks;
  list.splice(at, 1, ...chunksIn(chunks));
  return list.length === 1 ? (list[0] as number) : list;
}
