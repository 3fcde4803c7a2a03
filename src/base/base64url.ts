/**
 * Base64url without padding (RFC 4648, section 5), for binary data in URLs. Each byte sequence has exactly one
 * encoding.
 */

// Node.js and browsers both have these functions, but this layer is compiled without the types of either.
declare function btoa(binary: string): string;
declare function atob(base64: string): string;

/** Few enough for the arguments of one call, and a multiple of 3, so that only the last piece has padding. */
const PIECE_BYTES = 3 * 4096;

export function toBase64url(bytes: Uint8Array): string {
  let text = '';
  for (let at = 0; at < bytes.length; at += PIECE_BYTES) {
    const binary = Reflect.apply(String.fromCharCode, null, bytes.subarray(at, at + PIECE_BYTES)) as string;
    text += btoa(binary).split('+').join('-').split('/').join('_').replace('=', '').replace('=', '');
  }
  return text;
}

/** Returns undefined for text that `toBase64url` cannot produce. */
export function fromBase64url(text: string): Uint8Array | undefined {
  if (text.length % 4 === 1 || /[^\w-]/.test(text)) return undefined;
  const binary = atob(text.replaceAll('-', '+').replaceAll('_', '/'));
  const bytes = new Uint8Array(binary.length);
  for (let i = 0; i < bytes.length; i++) bytes[i] = binary.charCodeAt(i);
  // `atob` ignores the unused bits of the last digit.
  return text.endsWith(toBase64url(bytes.subarray(bytes.length - (bytes.length % 3)))) ? bytes : undefined;
}
