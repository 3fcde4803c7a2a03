/** The two forms of the text that a client presents: a stored token (tokens.ts), and a JWT (jwt.ts). */
import { createHash } from 'node:crypto';

/** The prefix of each stored token. It lets secret scanners find leaked ones. */
export const TEXT_PREFIX = 'mgt_';
/** Three parts in base64url, of which the first is a JSON object. */
const JWT = /^e[wy][\w-]{14,}\.[\w-]+\.[\w-]*$/;
const RANDOM_PART = /\.[\w-]{20}/;

export function isJwt(text: string): boolean {
  return JWT.test(text);
}

/** Whether a text looks like an access token. */
export function isToken(text: string): boolean {
  return text.startsWith(TEXT_PREFIX) || isJwt(text);
}

/** Tells a token, even a truncated one, from a name such as `mgt_app.prod`. */
export function mayBeSecret(text: string): boolean {
  return isToken(text) && RANDOM_PART.test(text);
}

/** Hashes a text. A slow password hash is unnecessary, because the text is random and cannot be guessed. */
export function hashOf(text: string): string {
  return createHash('sha256').update(text).digest('base64url');
}
