/** Encodes a read from a snapshot. It is apart from snapshot-read.ts, so that a page need not load the decoders. */
import { Writer } from '../base/bytes.js';
import { writeTarget } from './key-target.js';
import { encodeOperands } from './operation-codec.js';
import type { SnapshotRead } from './snapshot-read.js';

export function writeSnapshotRead({ id, target, operation }: SnapshotRead): Uint8Array {
  const writer = new Writer();
  writer.string(id);
  writeTarget(writer, target);
  writer.byte(operation.code);
  encodeOperands(writer, operation);
  return writer.finish();
}
