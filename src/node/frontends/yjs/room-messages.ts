/** Encodes the messages of y-websocket that a room sends to its editors. room.ts explains the protocol. */
import { joinBytes } from '../../../base/byte-array.js';
import type { Steps } from '../../../base/steps.js';
import { encodeNumbers } from '../../../crdt/doc/doc-update-writer.js';
import type { Editor } from './editor.js';
import { divideUpdate } from './update-parts.js';

/** Kinds of messages. */
export const SYNC = 0;
export const AWARENESS = 1;
export const QUERY_AWARENESS = 3;
/** Messages of the kind SYNC: a request for missing operations, the answer, and a change. */
export const STEP_1 = 0;
export const STEP_2 = 1;
export const UPDATE = 2;
/** Content up to this size is copied behind its header. Longer content is sent as a separate WebSocket fragment. */
const MAX_COPIED_BYTES = 1 << 18;
/** An awareness update without clients. */
export const NO_STATES: Uint8Array = Uint8Array.of(0);
/** `NO_STATES` with padding, which editors ignore. It is sent to measure the speed of a connection. */
export const PADDED_NO_STATES: Uint8Array = new Uint8Array(1 << 16);
/** The target for the transfer time of each part of a long answer. */
const PART_MS = 8000;
/** Parts grow beyond `PART_MS` if an answer would otherwise need more parts than this. */
const MAX_PARTS = 64;

/**
 * Sends a long answer in parts that each take about `PART_MS` at the measured speed.
 * @param ms the time that the editor took to read `PADDED_NO_STATES`
 */
export function* sendInParts(editor: Editor, update: Uint8Array, ms: number): Steps<void> {
  const partBytes = Math.max((PADDED_NO_STATES.length * PART_MS) / ms, update.length / MAX_PARTS);
  // If splitting fails, send the update whole, because the editor receives nothing else until `sendHeld`.
  let parts = [update];
  try {
    parts = yield* divideUpdate(update, partBytes);
  } finally {
    // Only the last part is a STEP_2, because the provider treats that message as the end of the initial sync.
    editor.sendHeld(parts.map((part, i) => syncMessage(i === parts.length - 1 ? STEP_2 : UPDATE, part)));
  }
}

export function sendStates(editor: Editor, states: Uint8Array): void {
  editor.send(...statesMessage(states));
}

export function syncMessage(step: number, bytes: Uint8Array): Uint8Array[] {
  return messageOf([SYNC, step], bytes);
}

export function statesMessage(states: Uint8Array): Uint8Array[] {
  return messageOf([AWARENESS], states);
}

/** Encodes a message as fragments for `Editor.send`: a single one, or header and content if the content is long. */
function messageOf(kind: readonly number[], content: Uint8Array): Uint8Array[] {
  const parts = [encodeNumbers(...kind, content.length), content];
  return content.length > MAX_COPIED_BYTES ? parts : [joinBytes(parts)];
}
