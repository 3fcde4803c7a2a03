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
import type { Part, StoredHeaders } from '../../objects/object-store.js';
import { Turn } from '../../objects/turn.js';
import { ALGORITHM_HEADER, CHECKSUM_PREFIX, checksumsIn, newChecksum, TYPE_HEADER } from './checksums.js';
import { S3Error } from './s3-error.js';

/** The polynomials in the order of their bits in the CRC: the highest bit stands for x^0. */
const CRCS: Readonly<Record<string, Crc>> = {
  crc32: { bits: 32n, polynomial: 0xedb88320n },
  crc32c: { bits: 32n, polynomial: 0x82f63b78n },
  crc64nvme: { bits: 64n, polynomial: 0x9a6c9329ac4bc9b5n },
};

interface Crc {
  readonly bits: bigint;
  readonly polynomial: bigint;
}

/** The algorithm and the type that the creation of an upload asks for, as headers. Errors: InvalidRequest. */
export function checksumSettings(headers: IncomingHttpHeaders): StoredHeaders {
  if (headers[ALGORITHM_HEADER] === undefined) return {};
  const algorithm = String(headers[ALGORITHM_HEADER]).toLowerCase();
  newChecksum(algorithm);
  const { [TYPE_HEADER]: type = algorithm === 'crc64nvme' ? 'FULL_OBJECT' : 'COMPOSITE' } = headers;
  if (type !== 'COMPOSITE' && !(type === 'FULL_OBJECT' && algorithm in CRCS))
    throw new S3Error('InvalidRequest', `${TYPE_HEADER} is COMPOSITE, or FULL_OBJECT for a CRC`);
  return { [ALGORITHM_HEADER]: algorithm.toUpperCase(), [TYPE_HEADER]: type };
}

/**
 * The headers of the complete object: those of the upload, with the checksum in place of its settings. Errors: BadDigest
 * if the completion names another checksum; InvalidRequest if that cannot be verified.
 * @param completion the headers of the request that completes the upload
 */
export async function withJoinedChecksum(
  { [ALGORITHM_HEADER]: chosen, [TYPE_HEADER]: type, ...others }: StoredHeaders,
  parts: readonly Part[],
  completion: IncomingHttpHeaders,
): Promise<StoredHeaders> {
  const headers: Record<string, string> = others;
  for (const [header, expected] of Object.entries(checksumsIn(completion))) {
    // Without settings, the form of the checksum shows its type.
    const joined = await join(header, type ?? (expected.includes('-') ? 'COMPOSITE' : 'FULL_OBJECT'), parts);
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
  const header = CHECKSUM_PREFIX + chosen?.toLowerCase();
  const joined = type === undefined ? undefined : (headers[header] ?? (await join(header, type, parts)));
  return joined === undefined ? headers : { ...headers, [header]: joined };
}

/** In Base64. Undefined if a part lacks the checksum, or the algorithm has no checksum of this type. */
async function join(header: string, type: string, parts: readonly Part[]): Promise<string | undefined> {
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
  /** By the size of a part. Most parts have the same one. */
  const factors = new Map<number, bigint>();
  let joined = 0n;
  for (const part of parts) {
    if (turn.isOver) await turn.next();
    const factor = factors.get(part.size) ?? powerOfX(8 * part.size, crc);
    factors.set(part.size, factor);
    joined = multiply(joined, factor, crc) ^ BigInt(`0x${valueOf(part).toString('hex')}`);
  }
  return Buffer.from(joined.toString(16).padStart(Number(crc.bits) / 4, '0'), 'hex').toString('base64');
}

function powerOfX(exponent: number, crc: Crc): bigint {
  let power = 1n << (crc.bits - 1n);
  let square = power >> 1n;
  for (let rest = exponent; rest > 0; rest = Math.floor(rest / 2)) {
    if (rest % 2 === 1) power = multiply(power, square, crc);
    square = multiply(square, square, crc);
  }
  return power;
}

/** The product of two polynomials, modulo that of the CRC. */
function multiply(a: bigint, b: bigint, { bits, polynomial }: Crc): bigint {
  let product = 0n;
  let shifted = b;
  for (let bit = 1n << (bits - 1n); bit > 0n; bit >>= 1n) {
    if ((a & bit) !== 0n) product ^= shifted;
    shifted = (shifted & 1n) === 0n ? shifted >> 1n : (shifted >> 1n) ^ polynomial;
  }
  return product;
}
