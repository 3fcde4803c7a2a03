/** Reads whom an access token names, without verifying it. That is left to the node. */
import { strictText } from '../base/text.js';

/** Null stands for signed out, and undefined for a node that needs no token. */
export type Token = string | null | undefined;

export interface TokenUser {
  /** Equal for all tokens of one user. Empty if the text is no token. */
  readonly id: string;
  readonly name: string;
  readonly isJwt: boolean;
}

export function userOf(token: Token = '', sameIssuers: readonly unknown[] = []): TokenUser | null {
  if (token === null) return null;
  const name = /^mgt_(.+)\./.exec(token)?.[1];
  if (name !== undefined) return { id: name, name, isJwt: false };
  try {
    const payload = atob((token.split('.')[1] ?? '').replaceAll('-', '+').replaceAll('_', '/'));
    const json = strictText(Uint8Array.from(payload, (character) => character.charCodeAt(0)));
    const { iss, sub } = JSON.parse(json) as Record<string, unknown>;
    return {
      id: JSON.stringify([sameIssuers.includes(iss) ? sameIssuers[0] : iss, sub]),
      name: String(sub),
      isJwt: true,
    };
  } catch {
    return { id: '', name: '', isJwt: false };
  }
}
