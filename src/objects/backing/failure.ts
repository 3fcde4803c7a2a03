/** Converts the errors of backing stores into a `MerganserError` with the code BACKING_STORE_FAILED. */
import { MerganserError } from '../../base/error.js';

/**
 * The metadata of one object cannot be read: the object is damaged, or the node lacks its encryption key or the
 * permission.
 */
export class UnreadableObjectError extends MerganserError {
  constructor(reason: string) {
    super('BACKING_STORE_FAILED', `an object in the backing store cannot be read: ${reason}`);
  }
}

interface StoreError extends Error {
  readonly code?: string;
  /** Set by the SDK for S3. */
  readonly $metadata?: { readonly httpStatusCode?: number };
}

/** Wraps any error as BACKING_STORE_FAILED. Returns a `MerganserError` unchanged. */
export function toBackingError(error: unknown): MerganserError {
  if (error instanceof MerganserError) return error;
  const { name, message, code, $metadata } = error as StoreError;
  const isMessageUseless = message === '' || message === 'UnknownError';
  const reason = isMessageUseless ? (code ?? name) : message;
  const status = $metadata?.httpStatusCode === undefined ? '' : ` (HTTP status ${$metadata.httpStatusCode})`;
  return new MerganserError('BACKING_STORE_FAILED', `the backing store of objects has failed: ${reason}${status}`);
}
