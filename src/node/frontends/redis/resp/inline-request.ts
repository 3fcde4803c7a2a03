/**
 * Parses an *inline* request: a line of text as a person types it, such as `SET greeting "hello world"`.
 */
import type { Request } from './request.js';
import { protocolError, RedisError } from './redis-error.js';

/** Arguments of a line: quoted with escapes, quoted literally, or plain. */
const WORDS = /\s*(?:"(?<escaped>(?:\\.|[^"\\])*)"(?=\s|$)|'(?<literal>(?:\\'|[^'])*)'(?=\s|$)|(?<plain>[^\s"']+))/gsy;
/** Lines of HTTP requests: the first one, which has a method and a path, and the header that every browser sends. */
const HTTP_LINE = /^\s*(?:\S+ \/\S* HTTP\/\d|post\s|host:)/i;
/** A byte below TAB marks a line as binary data. The headers of TLS and STUN contain such bytes. */
const TAB = 9;
const ESCAPES: Readonly<Record<string, string>> = { n: '\n', r: '\r', t: '\t', b: '\b', a: '\u0007' };

/** Overwrites `request`. The arguments are copied, because quoted ones contain escapes. Errors: ERR. */
export function parseInlineRequest(bytes: Buffer, request: Request): void {
  // Refuse binary data, to prevent cross-protocol attacks. A web page can make a browser send lines of commands in
  // the session ID of a TLS handshake, or in the user name of a STUN request (WebRTC).
  if (bytes.some((byte) => byte < TAB))
    throw protocolError('binary data in inline request; use RESP, and TLS only if the node has a certificate');
  const line = bytes.toString('latin1');
  // Refuse HTTP too, because a web page could send a request to this port with commands in its body.
  if (HTTP_LINE.test(line))
    throw new RedisError('ERR this port serves only Redis clients; send HTTP requests to the port of --listen');
  const words = wordsOf(line);
  request.bytes = Buffer.from(words.join(''), 'latin1');
  request.base = 0;
  request.count = 0;
  let at = 0;
  for (const word of words) {
    request.starts[request.count] = at;
    at += word.length;
    request.ends[request.count++] = at;
  }
}

/** Splits a line into arguments. Each character of the line and of the result stands for one byte (Latin-1). */
function wordsOf(line: string): string[] {
  const text = line.trim();
  const words: string[] = [];
  WORDS.lastIndex = 0;
  while (WORDS.lastIndex < text.length) {
    const groups = WORDS.exec(text)?.groups;
    if (groups === undefined) throw protocolError('unbalanced quotes in request');
    const { escaped, literal, plain } = groups;
    words.push(plain ?? literal?.replaceAll("\\'", "'") ?? unescaped(escaped as string));
  }
  return words;
}

function unescaped(text: string): string {
  return text.replaceAll(/\\(?:x(?<code>[\da-f]{2})|(?<character>.))/gis, (_, code?: string, character = '') =>
    code === undefined ? (ESCAPES[character] ?? character) : String.fromCharCode(Number.parseInt(code, 16)),
  );
}
