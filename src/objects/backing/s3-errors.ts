/** Translates the errors of the AWS SDK into those of Merganser. */
import type { S3ServiceException } from '@aws-sdk/client-s3';
import { type ErrorCode, MerganserError } from '../../base/error.js';

/** Maps the names of permanent S3 errors, which no retry can fix, to the error codes of Merganser. */
const PERMANENT_ERRORS: Readonly<Partial<Record<string, ErrorCode>>> = {
  EntityTooLarge: 'MESSAGE_TOO_LARGE',
  EntityTooSmall: 'BAD_ARGUMENT',
  InvalidObjectName: 'BAD_KEY',
  InvalidURI: 'BAD_KEY',
  KeyTooLongError: 'BAD_KEY',
  MetadataTooLarge: 'BAD_ARGUMENT',
  NotImplemented: 'BAD_ARGUMENT',
  RequestHeaderSectionTooLarge: 'BAD_ARGUMENT',
  XMinioInvalidObjectName: 'BAD_KEY',
  XMinioInvalidResourceName: 'BAD_KEY',
};

/** Runs a request. Converts a failed condition to VERSION_CHANGED, and PERMANENT_ERRORS to their codes. */
export async function withKnownErrors<T>(work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    const status = (error as S3ServiceException).$metadata?.httpStatusCode;
    // 412: the condition does not hold. 409: another conditional write was faster.
    if (status === 412 || status === 409) throw versionChanged();
    const { name, message } = error as Error;
    const isPermanent = (status === 400 || status === 501) && Object.hasOwn(PERMANENT_ERRORS, name);
    const code = isPermanent ? PERMANENT_ERRORS[name] : undefined;
    throw code === undefined ? error : new MerganserError(code, `the backing store refuses the object: ${message}`);
  }
}

/**
 * Runs a write whose client would take VERSION_CHANGED for proof that another writer has won and nothing was written.
 * Errors that prove less become ordinary failures, which leave the outcome open:
 *
 * - 409 says only that another request for the key, even a deletion, ran at the same time.
 * - A repeated attempt may have met the result of the first one, whose answer was lost.
 */
export async function withOpenOutcomes<T>(write: () => Promise<T>): Promise<T> {
  try {
    return await write();
  } catch (error) {
    const { name, $metadata: { httpStatusCode: status, attempts = 1 } = {} } = error as Partial<S3ServiceException>;
    if (status === 409)
      throw new Error('another request for the object ran at the same time; repeat the write', { cause: error });
    if (attempts > 1 && (status === 412 || name === 'NoSuchKey' || name === 'NoSuchUpload'))
      throw new Error('the answer to a first attempt was lost, so the write may be done; read the object to find out', {
        cause: error,
      });
    throw error;
  }
}

/** Whether S3 expects a request to be repeated, as after `SlowDown` or a broken connection. */
export function isTransient(error: unknown): boolean {
  const { name, code, $metadata } = error as Partial<S3ServiceException & NodeJS.ErrnoException>;
  return (
    [429, 500, 502, 503, 504].includes($metadata?.httpStatusCode ?? 0) ||
    name === 'RequestTimeout' ||
    code === 'ECONNRESET' ||
    code === 'EPIPE'
  );
}

export function versionChanged(): MerganserError {
  return new MerganserError('VERSION_CHANGED', 'the object in S3 is not the one that the request expects');
}

/** Like `withKnownErrors`, but returns undefined for the `expected` errors: SDK error names or Merganser codes. */
export async function ignoringErrors<T>(expected: readonly string[], work: () => Promise<T>): Promise<T | undefined> {
  try {
    return await withKnownErrors(work);
  } catch (error) {
    if (expected.includes(error instanceof MerganserError ? error.code : (error as Error).name)) return undefined;
    throw error;
  }
}
