/**
 * Base64url without padding (RFC 4648, section 5), for binary data in URLs. Each byte sequence has exactly one
 * encoding.
 */
import { fromUtf8 } from './text.js';

const ALPHABET = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_';
/** By character code; −1 for other characters. */
const DIGITS = Int8Array.from({ length: 128 }, (_, code) => ALPHABET.indexOf(String.fromCharCode(code)));

export function toBase64url(bytes: Uint8Array): string {
  // Collect the digits in a byte array. A string built with `+=` would take 32 bytes per digit until V8 flattens it.
  const digits = new Uint8Array(Math.ceil((bytes.length * 4) / 3));
  let at = 0;
  /** The bits that do not fill a digit yet, and their number. */
  let pending = 0;
  let pendingBits = 0;
  for (let i = 0; i < bytes.length; i++) {
    pending = (pending << 8) | (bytes[i] as number);
    for (pendingBits += 8; pendingBits >= 6; pendingBits -= 6)
      digits[at++] = ALPHABET.charCodeAt((pending >>> (pendingBits - 6)) & 63);
    pending &= 0x3f;
  }
  if (pendingBits > 0) digits[at] = ALPHABET.charCodeAt((pending << (6 - pendingBits)) & 63);
  return fromUtf8(digits);
}

/** Returns undefined for text that `toBase64url` cannot produce. */
export function fromBase64url(text: string): Uint8Array | undefined {
  const bytes = new Uint8Array(Math.floor((text.length * 3) / 4));
  let at = 0;
  /** The bits that do not fill a byte yet, and their number. */
  let pending = 0;
  let pendingBits = 0;
  for (let i = 0; i < text.length; i++) {
    const digit = DIGITS[text.charCodeAt(i)] ?? -1;
    if (digit < 0) return undefined;
    pending = (pending << 6) | digit;
    pendingBits += 6;
    if (pendingBits < 8) continue;
    pendingBits -= 8;
    bytes[at++] = pending >>> pendingBits;
    pending &= (1 << pendingBits) - 1;
  }
  // Accept only the canonical encoding: the leftover padding bits must be zero, and less than a whole digit.
  return pendingBits < 6 && pending === 0 ? bytes : undefined;
}
