/** Converts the errors of backing stores into a `MerganserError` with the code BACKING_STORE_FAILED. */
import { MerganserError } from '../../base/error.js';

/** The header by which a cluster recognises its own requests to a backing store, and refuses them. */
export const SENDER_HEADER = 'merganser-sender';

/**
 * The metadata of one object cannot be read: the object is damaged, or the node lacks its encryption key or the
 * permission.
 */
export class UnreadableObjectError extends MerganserError {
  constructor(reason: string) {
    super('BACKING_STORE_FAILED', `an object in the backing store cannot be read: ${reason}`);
  }
}

/** A refusal that no retry can fix. S3 clients receive it under the name that the store has given it. */
export class StoreRefusal extends MerganserError {
  readonly storeCode: string;
  readonly status: number;

  constructor(storeCode: string, status: number, message: string) {
    super('BACKING_STORE_FAILED', message);
    this.storeCode = storeCode;
    this.status = status;
  }

  override withNewStack(): MerganserError {
    return new StoreRefusal(this.storeCode, this.status, this.message);
  }
}

/** Errors without a name from the store, and those that a retry can fix despite their status. */
const NOT_PERMANENT =
  /^(?:\d+|Error|Unknown.*|NotFound|RequestTime.*|BadDigest|IncompleteBody|ExpiredToken|.*Throttl.*)$/;

interface StoreError extends Error {
  readonly code?: string;
  /** Set by the SDK for S3. */
  readonly $response?: { readonly headers?: Readonly<Record<string, string>> };
  /** Set with AuthorizationHeaderMalformed. */
  readonly Region?: string;
  readonly $metadata?: { readonly httpStatusCode?: number };
}

/** Like `toBackingError`, for a store that has accepted nothing yet. Later, credentials may only await their renewal. */
export function toFirstError(error: unknown): MerganserError {
  const failure = toBackingError(error);
  const { name, $metadata } = error as StoreError;
  const lacksCredentials =
    $metadata?.httpStatusCode === 401 || /^(?:CredentialsProviderError|ExpiredToken)$/.test(name);
  return lacksCredentials ? new StoreRefusal('AccessDenied', 403, failure.message) : failure;
}

/** Wraps any error as BACKING_STORE_FAILED. Returns a `MerganserError` unchanged. */
export function toBackingError(error: unknown): MerganserError {
  if (error instanceof MerganserError) return error;
  const { name, message, code, $metadata, $response, Region } = error as StoreError;
  const isMessageUseless = message === '' || message === 'UnknownError';
  const reason = isMessageUseless ? (code ?? name) : message;
  const status = $metadata?.httpStatusCode === undefined ? '' : ` (HTTP status ${$metadata.httpStatusCode})`;
  const { httpStatusCode = 0 } = $metadata ?? {};
  if ([301, 400, 403, 404, 405].includes(httpStatusCode) && !NOT_PERMANENT.test(name)) {
    const region = $response?.headers?.['x-amz-bucket-region'] ?? Region ?? '';
    const advice = /^[\w-]{1,40}$/.test(region)
      ? `; set region=${region} in --objects`
      : '; check the region in --objects';
    const remedy = /^(?:PermanentRedirect|AuthorizationHeaderMalformed|IllegalLocationConstraintException)$/.test(name)
      ? advice
      : '';
    // A client would follow a redirection, although it is the node that has the wrong address.
    return new StoreRefusal(
      name,
      Math.max(400, httpStatusCode),
      `the backing store answers ${name}: ${reason}${status}${remedy}`,
    );
  }
  return new MerganserError('BACKING_STORE_FAILED', `the backing store of objects has failed: ${reason}${status}`);
}
