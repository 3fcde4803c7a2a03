/** The ETags of objects that were uploaded in parts, as S3 computes them: from the MD5s of the parts. */
import { createHash } from 'node:crypto';

/**
 * Returns the MD5 of the concatenated binary MD5s, followed by `-` and the number of parts.
 * @param md5s the MD5 of each part, in hexadecimal
 */
export function etagOfParts(md5s: readonly string[]): string {
  const hash = createHash('md5');
  for (const md5 of md5s) hash.update(md5, 'hex');
  return `${hash.digest('hex')}-${md5s.length}`;
}
