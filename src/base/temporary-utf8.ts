/** Encodes short texts without native memory. It is apart from text.ts, which every web page loads. */
import { charCodeAt, utf8 } from './text.js';

/** V8 keeps a byte array up to this length in its heap, until its `buffer` is used. */
const MAX_BYTES_IN_HEAP = 64;

/**
 * Like `utf8`, but faster for a short ASCII text, because the result stays in V8's heap and needs no `malloc`. Use it
 * for bytes that are only compared or hashed: accessing their `buffer` loses the advantage.
 */
export function temporaryUtf8(text: string): Uint8Array {
  if (text.length > MAX_BYTES_IN_HEAP) return utf8(text);
  const bytes = new Uint8Array(text.length);
  for (let i = 0; i < text.length; i++) {
    const code = charCodeAt.call(text, i);
    if (code >= 0x80) return utf8(text);
    bytes[i] = code;
  }
  return bytes;
}
