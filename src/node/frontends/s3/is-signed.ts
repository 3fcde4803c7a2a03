/**
 * Tells S3 requests from other HTTP requests on the same port. This is a file of its own so that the listener can
 * import it without loading the rest of the S3 interface.
 */
import type { IncomingMessage } from 'node:http';

/** Whether a request has an AWS signature of any version, supported or not. Does not verify it. */
export function isSigned(request: IncomingMessage): boolean {
  return request.headers.authorization?.startsWith('AWS') === true || hasSignedUrl(request);
}

export function hasSignedUrl({ url = '' }: IncomingMessage): boolean {
  return /[?&](?:X-Amz-Signature|AWSAccessKeyId)=/.test(url);
}
