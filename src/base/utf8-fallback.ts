/** UTF-8 for a platform without TextEncoder and TextDecoder, such as jsdom. Percent-encoding is built on it too. */

export function encodeSlowly(text: string): Uint8Array {
  const bytes = encodeURIComponent(text.replaceAll(/\p{Cs}/gu, '\ufffd')).match(/%..|./g) ?? [];
  return Uint8Array.from(bytes, (byte) =>
    byte.length === 1 ? byte.charCodeAt(0) : Number.parseInt(byte.slice(1), 16),
  );
}

/** Throws if the bytes are not valid. */
export function decodeSlowly(bytes: Uint8Array): string {
  return decodeURIComponent(Array.from(bytes, (byte) => `%${byte.toString(16).padStart(2, '0')}`).join(''));
}
