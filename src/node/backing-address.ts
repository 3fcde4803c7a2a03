/**
 * Opens the backing stores of objects by their addresses (the option `objects`). Each store backs one bucket:
 *
 *   s3://calls?region=eu-central-1     the bucket `calls`, in S3; `endpoint` selects another server than AWS
 *   file:///var/lib/calls              the bucket `calls`, in a folder
 *   SCHEME://calls                     the bucket `calls`, in a store of the application (the option `backingStores`)
 *
 * Every address can have the settings `write`, `fresh` and `verify`; `BackedBucketOptions` explains them.
 * The setting `as` gives the bucket another name in the cluster than it has in the store.
 */
import { basename, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { checkBucket } from '../base/bucket-name.js';
import { MerganserError } from '../base/error.js';
import { MAX_BACKED_BUCKETS } from '../base/limits.js';
import type { BackedBucketOptions } from '../objects/backed-bucket.js';
import type { BackingStores } from '../objects/backing/backing-store.js';
import type { S3Options } from '../objects/backing/s3.js';
import { within } from '../objects/within.js';
import { parseBytes, parseTime } from './config.js';
import type { NodeOptions } from './node-options.js';

const DEFAULT_FRESH = '60s';
/** S3 sends this amount over one connection in about a second. */
const DEFAULT_VERIFY = '64mb';
/** How long the start waits for a folder. A node also starts while a network drive is silent. */
const FOLDER_MS = 5_000;
const KNOWN_FORMS = 'it begins with s3://BUCKET or file:///FOLDER';
const PLACES_OF_CREDENTIALS =
  'AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or the settings objects-access-key and objects-secret-key';

type Settings = Readonly<Partial<Record<string, string>>>;
type Credentials = S3Options['credentials'];
type OpenedStore = Pick<BackedBucketOptions, 'bucket' | 'backing' | 'place'> & Preparation;

interface Preparation {
  /** Runs once all addresses are known to be valid. Errors: BAD_CONFIG. */
  readonly prepare?: () => Promise<void>;
}

/** Errors: BAD_CONFIG. */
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
  await Promise.all(stores.map(async ({ prepare }) => prepare?.()));
  return stores;
}

/** Errors: BAD_CONFIG for a single key, because S3 would otherwise receive other credentials than the intended ones. */
function credentialsIn({ objectsAccessKey: accessKeyId, objectsSecretKey: secretAccessKey }: NodeOptions): Credentials {
  if (accessKeyId === undefined && secretAccessKey === undefined) return undefined;
  if (accessKeyId && secretAccessKey) return { accessKeyId, secretAccessKey };
  throw new MerganserError('BAD_CONFIG', 'the credentials for S3 need both objects-access-key and objects-secret-key');
}

async function openBackingStore(
  address: string,
  ownStores: BackingStores,
  credentials: Credentials,
): Promise<BackedBucketOptions & Preparation> {
  if (!URL.canParse(address)) throw addressError(address, KNOWN_FORMS);
  const url = new URL(address);
  const {
    as: name,
    write = 'behind',
    fresh = DEFAULT_FRESH,
    verify = DEFAULT_VERIFY,
    ...settings
  } = Object.fromEntries(url.searchParams);
  const freshMs = parseTime(fresh);
  const maxVerifiedBytes = verify === 'all' ? Number.POSITIVE_INFINITY : parseBytes(verify);
  if (!['behind', 'through', 'unsafe'].includes(write))
    throw addressError(address, 'write is behind, through or unsafe');
  if (freshMs === undefined) throw addressError(address, 'fresh is a time like 60s');
  if (maxVerifiedBytes === undefined) throw addressError(address, 'verify is a size like 64mb, or all');
  if (name !== undefined) readPart(address, () => checkBucket(name));
  const [, openOwn] = Object.entries(ownStores).find(([scheme]) => url.protocol === `${scheme}:`) ?? [];
  const store =
    openOwn === undefined
      ? await openBuiltIn(address, url, settings, credentials)
      : { bucket: url.host, backing: await openOwn(address), place: () => address };
  return {
    isWriteThrough: write === 'through',
    isUnsafe: write === 'unsafe',
    freshMs,
    maxVerifiedBytes,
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

async function openS3(address: string, url: URL, options: Omit<S3Options, 'bucket'>): Promise<OpenedStore> {
  // This error does not quote the whole address, which contains the credentials.
  if (url.username !== '' || url.password !== '')
    throw addressError(`s3://${url.host}`, `credentials belong in ${PLACES_OF_CREDENTIALS}`);
  if (url.pathname.length > 1) throw addressError(address, 'it names a whole bucket, without a path');
  const bucket = readPart(address, () => checkBucket(url.host));
  const { S3Backing } = await import('../objects/backing/s3.js');
  const server = options.endpoint ?? process.env['AWS_ENDPOINT_URL_S3'] ?? process.env['AWS_ENDPOINT_URL'] ?? 'AWS';
  return { bucket, backing: new S3Backing({ bucket, ...options }), place: () => `${server} ${bucket}` };
}

async function openFolder(address: string): Promise<OpenedStore> {
  const folder = folderAt(address);
  const { FolderBacking } = await import('../objects/backing/folder.js');
  const backing = new FolderBacking(folder);
  const prepare = async (): Promise<void> => {
    // Other errors may pass, and each request reports them.
    const failure = backing.findFolder().catch(({ code }: NodeJS.ErrnoException) => code);
    if ((await within(FOLDER_MS, failure)) === 'ENOENT')
      throw addressError(
        address,
        `the folder ${dirname(folder)} does not exist; correct the path, or mount or create it`,
      );
  };
  return { bucket: basename(folder), backing, place: () => backing.place, prepare };
}

/** The folders among the backing stores at these addresses. Errors: BAD_CONFIG. */
export function backingFolders(addresses: readonly string[]): string[] {
  return addresses.filter((address) => URL.canParse(address) && new URL(address).protocol === 'file:').map(folderAt);
}

function folderAt(address: string): string {
  const folder = readPart(address, () => fileURLToPath(address));
  const bucket = readPart(address, () => checkBucket(basename(folder)));
  return join(dirname(folder), bucket);
}

/** Reads a part of an address, and reports any error as BAD_CONFIG. */
function readPart(address: string, read: () => string): string {
  try {
    return read();
  } catch (error) {
    throw addressError(address, (error as Error).message);
  }
}

function addressError(address: string, rule: string): MerganserError {
  return new MerganserError('BAD_CONFIG', `the backing store ${address} cannot be used: ${rule}`);
}
