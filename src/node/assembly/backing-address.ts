/**
 * Opens the backing stores at the URLs in the option `objects`. A backing store is external storage that holds the
 * objects of one bucket:
 *
 *   s3://calls?region=eu-central-1     the bucket `calls`, in S3; `endpoint` selects another server than AWS
 *   file:///var/lib/calls              the bucket `calls`, in a folder
 *   SCHEME://calls                     the bucket `calls`, in a store of the application (the option `backingStores`)
 *
 * Every URL can have these query parameters:
 *
 *   write    `behind` acknowledges a write before its upload, `through` after it. `unsafe` is like `behind`, and also
 *            lets a cluster of one node acknowledge writes that are only in its memory
 *   order    `strict` uploads changes in the order of their answers. With `deletions`, only deletions wait
 *   backlog  how late uploads may be before writers are slowed
 *   fresh    how long a cached object is served without revalidation
 *   verify   the largest object that is read completely in order to verify a range of it
 *   delay    how long a changed document waits for further changes before it is saved
 *   as       the name of the bucket in the cluster, if it differs from the name in the backing store
 */
import { basename, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { checkBucket } from '../../base/bucket-name.js';
import { MerganserError } from '../../base/error.js';
import { MAX_BACKED_BUCKETS } from '../../base/limits.js';
import { maskedAddress } from '../../base/masked-address.js';
import type { BackedBucketOptions, BackingStores, S3Options } from '../../objects/index.js';
import { within } from '../../system/within.js';
import { parseBytes, parseDuration } from '../../base/units.js';
import type { NodeOptions } from './node-options.js';

const DEFAULT_FRESH = '60s';
const DEFAULT_BACKLOG = '10s';
/** About as much as S3 sends over one connection in a second. */
const DEFAULT_VERIFY = '64mb';
/** Without `verify`, a shorter range fetches only its slices. The clients of AWS download whole objects in such ranges. */
const MIN_VERIFIED_RANGE = 8 << 20;
/** Timeout for checking a folder at startup. The node then starts anyway, because a network drive may just hang. */
const FOLDER_TIMEOUT_MS = 5_000;
const KNOWN_FORMS = 'it begins with s3://BUCKET or file:///FOLDER';
const PLACES_OF_CREDENTIALS =
  'AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or the settings objects-access-key and objects-secret-key';

type Settings = Readonly<Partial<Record<string, string>>>;
type Credentials = S3Options['credentials'];
/** `backing` reads and writes the store. `place` returns a text that identifies the store's location. */
type OpenedStore = Pick<BackedBucketOptions, 'bucket' | 'backing' | 'place' | 'markRequests'> & Preparation;

interface Preparation {
  /** The server of a store in S3, for the log. */
  readonly endpoint?: string;
  /** Checks or creates the store's folder. Runs only after all URLs have been validated. Errors: BAD_CONFIG. */
  readonly prepare?: () => Promise<void>;
}

/** Validates the URLs in `options.objects`, and opens a backing store for each. Errors: BAD_CONFIG. */
export async function openBackingStores(options: NodeOptions): Promise<BackedBucketOptions[]> {
  const { objects: addresses = [], backingStores = {} } = options;
  if (addresses.length > MAX_BACKED_BUCKETS)
    throw new MerganserError(
      'BAD_CONFIG',
      `objects names ${addresses.length} buckets; the limit is ${MAX_BACKED_BUCKETS}`,
    );
  const credentials = credentialsIn(options);
  const stores = await Promise.all(addresses.map((address) => openBackingStore(address, backingStores, credentials)));
  const buckets = new Set<string>();
  for (const [i, { bucket }] of stores.entries()) {
    if (buckets.has(bucket)) throw addressError(addresses[i] as string, `the bucket ${bucket} already has another one`);
    buckets.add(bucket);
  }
  for (const { bucket, endpoint } of stores)
    if (endpoint !== undefined) options.log?.info({ bucket, endpoint }, 'the backing store of a bucket is in S3');
  await Promise.all(stores.map(async ({ prepare }) => prepare?.()));
  return stores;
}

/**
 * The configured S3 credentials; undefined to use the default credentials of AWS. Errors: BAD_CONFIG if only one of the
 * two keys is set, because falling back to the defaults would silently use unintended credentials.
 */
function credentialsIn({ objectsAccessKey: accessKeyId, objectsSecretKey: secretAccessKey }: NodeOptions): Credentials {
  if (accessKeyId === undefined && secretAccessKey === undefined) return undefined;
  if (accessKeyId && secretAccessKey) return { accessKeyId, secretAccessKey };
  throw new MerganserError('BAD_CONFIG', 'the credentials for S3 need both objects-access-key and objects-secret-key');
}

async function openBackingStore(
  address: string,
  customStores: BackingStores,
  credentials: Credentials,
): Promise<BackedBucketOptions & Preparation> {
  if (!URL.canParse(address)) throw addressError(address, KNOWN_FORMS);
  const url = new URL(address);
  const {
    as: name,
    write: writeText = 'behind',
    fresh = DEFAULT_FRESH,
    verify = DEFAULT_VERIFY,
    delay = '0s',
    order: orderText = 'strict',
    backlog = DEFAULT_BACKLOG,
    ...settings
  } = Object.fromEntries(url.searchParams);
  const write = writeText.toLowerCase();
  const freshMs = parseDuration(fresh);
  const maxVerifiedBytes = verify.toLowerCase() === 'all' ? Number.POSITIVE_INFINITY : parseBytes(verify);
  if (!['behind', 'through', 'unsafe'].includes(write))
    throw addressError(address, 'write is behind, through or unsafe');
  if (freshMs === undefined || freshMs === 0) throw addressError(address, 'fresh is a time like 60s');
  const order = orderText.toLowerCase();
  if (order !== 'strict' && order !== 'deletions') throw addressError(address, 'order is strict or deletions');
  const backlogMs = backlog.toLowerCase() === 'unlimited' ? Infinity : parseDuration(backlog);
  if (backlogMs === undefined || backlogMs === 0)
    throw addressError(address, 'backlog is a time like 10s, or unlimited');
  const delayMs = parseDuration(delay);
  if (delayMs === undefined) throw addressError(address, 'delay is a time like 10s');
  if (maxVerifiedBytes === undefined) throw addressError(address, 'verify is a size like 64mb, or all');
  if (name !== undefined) parseOrBadConfig(address, () => checkBucket(name));
  const [, openCustom] = Object.entries(customStores).find(([scheme]) => url.protocol === `${scheme}:`) ?? [];
  const store =
    openCustom === undefined
      ? await openBuiltIn(address, url, settings, credentials)
      : { bucket: url.host, backing: await openCustom(address), place: () => address };
  return {
    isWriteThrough: write === 'through',
    isUnsafe: write === 'unsafe',
    freshMs,
    maxVerifiedBytes,
    minVerifiedRange: url.searchParams.has('verify') ? 0 : MIN_VERIFIED_RANGE,
    delayMs,
    order,
    backlogMs,
    ...store,
    bucket: name ?? store.bucket,
  };
}

function openBuiltIn(address: string, url: URL, settings: Settings, credentials: Credentials): Promise<OpenedStore> {
  const { endpoint, region, ...others } = settings;
  const [unknown] = Object.keys(others);
  if (unknown !== undefined) throw addressError(address, `it has the unknown setting ${unknown}`);
  if (endpoint !== undefined && !URL.canParse(endpoint))
    throw addressError(address, 'endpoint is an address like https://HOST:PORT');
  if (url.protocol === 's3:' && url.host !== '') return openS3(address, url, { endpoint, region, credentials });
  if (url.protocol !== 'file:' || basename(url.pathname) === '') throw addressError(address, KNOWN_FORMS);
  if (endpoint !== undefined || region !== undefined)
    throw addressError(address, 'a folder has no endpoint and no region');
  return openFolder(address);
}

/** The command line reads addresses too, and must not load object storage for that. */
const objects = () => import('../../objects/index.js');

async function openS3(address: string, url: URL, options: Omit<S3Options, 'bucket'>): Promise<OpenedStore> {
  if (url.username !== '' || url.password !== '')
    throw addressError(`s3://${url.host}`, `credentials belong in ${PLACES_OF_CREDENTIALS}`);
  if (url.pathname.length > 1) throw addressError(address, 'it names a whole bucket, without a path');
  const bucket = parseOrBadConfig(address, () => checkBucket(url.host));
  const S3Backing = await (await objects()).loadS3Backing();
  const variable = ['AWS_ENDPOINT_URL_S3', 'AWS_ENDPOINT_URL'].find((name) => process.env[name] !== undefined);
  const server = options.endpoint ?? process.env[variable ?? ''] ?? 'AWS';
  const source = options.endpoint === undefined && variable !== undefined ? ` (from ${variable})` : '';
  const backing = new S3Backing({ bucket, ...options });
  return {
    bucket,
    backing,
    endpoint: maskedAddress(server) + source,
    place: () => `${server} ${bucket}`,
    markRequests: (mark) => void (backing.sender = mark),
  };
}

async function openFolder(address: string): Promise<OpenedStore> {
  const folder = folderAt(address);
  const FolderBacking = await (await objects()).loadFolderBacking();
  const backing = new FolderBacking(folder);
  const prepare = async (): Promise<void> => {
    // `findFolder` creates the folder, but not its parent. Only a missing parent prevents the start. Other errors may
    // be transient, and later requests report them.
    const failure = backing.findFolder().catch(({ code }: NodeJS.ErrnoException) => code);
    if ((await within(FOLDER_TIMEOUT_MS, failure)) === 'ENOENT')
      throw addressError(
        address,
        `the folder ${dirname(folder)} does not exist; correct the path, or mount or create it`,
      );
  };
  return { bucket: basename(folder), backing, place: () => backing.place, prepare };
}

/** The folder paths of the `file:` URLs among `addresses`. Errors: BAD_CONFIG. */
export function backingFolders(addresses: readonly string[]): string[] {
  return addresses.filter((address) => URL.canParse(address) && new URL(address).protocol === 'file:').map(folderAt);
}

function folderAt(address: string): string {
  const folder = parseOrBadConfig(address, () => fileURLToPath(address));
  const bucket = parseOrBadConfig(address, () => checkBucket(basename(folder)));
  return join(dirname(folder), bucket);
}

/** Reads a part of an address, and reports any error as BAD_CONFIG. */
function parseOrBadConfig(address: string, read: () => string): string {
  try {
    return read();
  } catch (error) {
    throw addressError(address, (error as Error).message);
  }
}

function addressError(address: string, rule: string): MerganserError {
  return new MerganserError('BAD_CONFIG', `the backing store ${maskedAddress(address)} cannot be used: ${rule}`);
}
