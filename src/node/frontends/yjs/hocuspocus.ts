/**
 * Recognises the provider of Hocuspocus, in order to tell it why it cannot work. Its protocol resembles that of
 * y-websocket, but its address names no doc, and each message begins with the name of one.
 */

/** After the name: the kind of a first message, and its subtype 0. */
const [SYNC, AUTHENTICATION] = [0, 2];
/** A shorter name cannot be told from the kind of a message of y-websocket. */
const MIN_NAME_BYTES = 2;

export function isOfHocuspocus(message: Uint8Array): boolean {
  const [first = 0, second = 0] = message;
  const end = first < 128 ? 1 + first : 2 + (first - 128) + 128 * second;
  return (
    first >= MIN_NAME_BYTES && (message[end] === SYNC || message[end] === AUTHENTICATION) && message[end + 1] === 0
  );
}
