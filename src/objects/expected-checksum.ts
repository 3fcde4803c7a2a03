/** Compares bytes with the checksum that a backing store has named for them. */
import { createHash } from 'node:crypto';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Checksum } from './checksums.js';
import type { Blob } from './slices/slice.js';

/** The most bytes that are hashed in one turn of the event loop. With MD5, they take half a millisecond. */
const HASHED_AT_ONCE = 256 << 10;

/** Returns the sizes of the parts in which an object was uploaded; undefined if the store does not tell them. */
export type PartSizes = (count: number) => Promise<readonly number[] | undefined>;

export interface ExpectedChecksum {
  /** Adds the next bytes. */
  update(bytes: Uint8Array): unknown;
  /** Whether the bytes have the checksum. Can be called once. */
  matches(): Promise<boolean>;
}

/** Undefined if there is no checksum, or it cannot be computed. */
export async function expectChecksum(
  { size, md5, checksum }: Pick<Blob, 'size' | 'md5' | 'checksum'>,
  partSizes: PartSizes,
): Promise<ExpectedChecksum | undefined> {
  if (md5 !== undefined) return expecting(newMd5(), md5, 'hex');
  if (checksum === undefined) return undefined;
  const { ALGORITHMS, CompositeChecksum } = await import('./checksums.js');
  const create = checksum.algorithm === 'md5' ? newMd5 : ALGORITHMS[checksum.algorithm];
  if (create === undefined) return undefined;
  const [value = '', count] = checksum.value.split('-');
  if (count === undefined) return expecting(create(), value, 'base64');
  // A store that fails must not keep clients from bytes that have arrived.
  const sizes = await partSizes(Number(count)).catch(() => undefined);
  // A server may ignore the number of a part, or name the sizes in which it stores the parts.
  if (sizes?.reduce((sum, one) => sum + one, 0) !== size) return undefined;
  return expecting(new CompositeChecksum(create, sizes), value, 'base64');
}

function newMd5(): Checksum {
  return createHash('md5');
}

function expecting(checksum: Checksum, value: string, encoding: 'hex' | 'base64'): ExpectedChecksum {
  return {
    update: (bytes) => checksum.update(bytes),
    matches: async () => Buffer.from(await checksum.digest()).toString(encoding) === value,
  };
}

/** Hashes a slice in several turns of the event loop, so that the node can send and write bytes meanwhile. */
export async function hashInTurns(hash: Pick<Checksum, 'update'>, bytes: Buffer): Promise<void> {
  for (let at = 0; at < bytes.length; at += HASHED_AT_ONCE) {
    if (bytes.length > HASHED_AT_ONCE) await nextTurn();
    hash.update(bytes.subarray(at, at + HASHED_AT_ONCE));
  }
}
