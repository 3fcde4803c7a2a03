/**
 * The checksum of an object that was uploaded in parts. It follows from the checksums of the parts, so no byte is read
 * again. A client chooses the algorithm and one of two types when it creates the upload:
 *
 *   COMPOSITE     the checksum of the checksums of the parts, followed by `-` and their number
 *   FULL_OBJECT   the checksum of all bytes, which can be joined only for a CRC
 *
 * A CRC is the remainder of a division of polynomials. Appending n bytes multiplies the remainder by x^(8n), and adds
 * the CRC of these bytes. Source: Williams, "A painless guide to CRC error detection algorithms" (1993).
 */
import type { IncomingHttpHeaders } from 'node:http';
import type { Part, StoredHeaders } from '../../../objects/object-store.js';
import { Turn } from '../../../system/turn.js';
import { ALGORITHM_HEADER, CHECKSUM_PREFIX, checksumsIn, newChecksum, TYPE_HEADER } from './checksums.js';
import { S3Error } from './s3-error.js';

/** The generator polynomials, in reflected bit order like all polynomials here: the highest bit stands for x^0. */
const CRCS: Readonly<Record<string, Crc>> = {
  crc32: { bits: 32n, polynomial: 0xedb88320n },
  crc32c: { bits: 32n, polynomial: 0x82f63b78n },
  crc64nvme: { bits: 64n, polynomial: 0x9a6c9329ac4bc9b5n },
};

interface Crc {
  readonly bits: bigint;
  readonly polynomial: bigint;
}

/**
 * Reads the checksum algorithm and type from the request that creates an upload. Returns them as headers to store with
 * the upload. Errors: InvalidRequest.
 */
export function checksumSettings(headers: IncomingHttpHeaders): StoredHeaders {
  if (headers[ALGORITHM_HEADER] === undefined) return {};
  const algorithm = String(headers[ALGORITHM_HEADER]).toLowerCase();
  newChecksum(algorithm); // Throws if the algorithm is unknown.
  const { [TYPE_HEADER]: type = algorithm === 'crc64nvme' ? 'FULL_OBJECT' : 'COMPOSITE' } = headers;
  if (type !== 'COMPOSITE' && !(type === 'FULL_OBJECT' && algorithm in CRCS))
    throw new S3Error('InvalidRequest', `${TYPE_HEADER} is COMPOSITE, or FULL_OBJECT for a CRC`);
  return { [ALGORITHM_HEADER]: algorithm.toUpperCase(), [TYPE_HEADER]: type };
}

/**
 * Turns the stored headers of an upload into the headers of its completed object, by replacing the checksum settings
 * with the joined checksum. Errors: BadDigest if `completion` has a different checksum; InvalidRequest if its checksum
 * cannot be computed from the parts.
 * @param completion the headers of the request that completes the upload
 */
export async function withJoinedChecksum(
  { [ALGORITHM_HEADER]: chosenAlgorithm, [TYPE_HEADER]: type, ...others }: StoredHeaders,
  parts: readonly Part[],
  completion: IncomingHttpHeaders,
): Promise<StoredHeaders> {
  const headers: Record<string, string> = others;
  // Verify each checksum that the client has sent with the completion.
  for (const [header, expected] of Object.entries(checksumsIn(completion))) {
    // If the upload was created without a type, infer it: only a composite checksum contains `-`.
    const joined = await joinChecksums(header, type ?? (expected.includes('-') ? 'COMPOSITE' : 'FULL_OBJECT'), parts);
    if (joined === undefined)
      throw new S3Error(
        'InvalidRequest',
        `${header} cannot be verified; name its algorithm when you create the upload`,
      );
    // Some clients omit the number of parts.
    if (joined !== expected && joined !== `${expected}-${parts.length}`)
      throw new S3Error('BadDigest', `the parts have not the checksum of ${header}: it is ${joined}`);
    headers[header] = joined;
  }
  // Add the checksum that was chosen when the upload was created, if any, unless the loop has computed it already.
  if (type === undefined) return headers;
  const header = CHECKSUM_PREFIX + chosenAlgorithm?.toLowerCase();
  const joined = headers[header] ?? (await joinChecksums(header, type, parts));
  return joined === undefined ? headers : { ...headers, [header]: joined };
}

/**
 * Combines the parts' checksums into the object's checksum, in Base64. Returns undefined if a part lacks the checksum
 * `header`, or if `type` is FULL_OBJECT and the algorithm is not a CRC.
 */
async function joinChecksums(header: string, type: string, parts: readonly Part[]): Promise<string | undefined> {
  if (parts.some(({ headers }) => headers[header] === undefined)) return undefined;
  const algorithm = header.slice(CHECKSUM_PREFIX.length);
  const valueOf = ({ headers }: Part): Buffer => Buffer.from(headers[header] as string, 'base64');
  if (type === 'COMPOSITE') {
    const checksum = newChecksum(algorithm);
    for (const part of parts) checksum.update(valueOf(part));
    return `${Buffer.from(await checksum.digest()).toString('base64')}-${parts.length}`;
  }
  const crc = CRCS[algorithm];
  if (crc === undefined) return undefined;
  const turn = new Turn();
  /** Caches x^(8 * size) by part size, because most parts have the same size. */
  const factors = new Map<number, bigint>();
  let joined = 0n;
  for (const part of parts) {
    // Yield to the event loop regularly, because an upload can have thousands of parts.
    if (turn.isOver) await turn.next();
    const factor = factors.get(part.size) ?? powerOfX(8 * part.size, crc);
    factors.set(part.size, factor);
    joined = multiply(joined, factor, crc) ^ BigInt(`0x${valueOf(part).toString('hex')}`);
  }
  return Buffer.from(joined.toString(16).padStart(Number(crc.bits) / 4, '0'), 'hex').toString('base64');
}

/** Computes x^exponent modulo the generator polynomial, by repeated squaring. */
function powerOfX(exponent: number, crc: Crc): bigint {
  let power = 1n << (crc.bits - 1n); // x^0
  let square = power >> 1n; // x^1
  for (let rest = exponent; rest > 0; rest = Math.floor(rest / 2)) {
    if (rest % 2 === 1) power = multiply(power, square, crc);
    square = multiply(square, square, crc);
  }
  return power;
}

/** The product of two polynomials, modulo the generator polynomial. */
function multiply(a: bigint, b: bigint, { bits, polynomial }: Crc): bigint {
  let product = 0n;
  let shifted = b;
  for (let bit = 1n << (bits - 1n); bit > 0n; bit >>= 1n) {
    if ((a & bit) !== 0n) product ^= shifted;
    // Multiply by x, which is a right shift in this bit order, and reduce if the highest term overflows.
    shifted = (shifted & 1n) === 0n ? shifted >> 1n : (shifted >> 1n) ^ polynomial;
  }
  return product;
}
