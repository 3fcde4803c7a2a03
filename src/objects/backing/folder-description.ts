/** The end of each file in a backing folder (folder.ts): the object's metadata as JSON, then its length. */
import type { FileHandle } from 'node:fs/promises';
import { isPlainObject } from '../../base/argument.js';
import type { BackedInfo } from './backing-store.js';
import { UnreadableObjectError } from './failure.js';

const LENGTH_BYTES = 4;

export function encodeDescription(info: BackedInfo): Buffer {
  const description = Buffer.from(JSON.stringify(info));
  const length = Buffer.alloc(LENGTH_BYTES);
  length.writeUInt32LE(description.length);
  return Buffer.concat([description, length]);
}

/** Reads the description at the end of a file. Throws `UnreadableObjectError` if the file is damaged. */
export async function readDescription(file: FileHandle): Promise<BackedInfo> {
  const { size } = await file.stat();
  const length = (await readAt(file, size - LENGTH_BYTES, LENGTH_BYTES)).readUInt32LE();
  const descriptionStart = size - LENGTH_BYTES - length;
  const description = await readAt(file, descriptionStart, length);
  try {
    const info: unknown = JSON.parse(description.toString());
    if (isPlainObject(info)) return info as unknown as BackedInfo;
  } catch {
    // The description is not valid JSON.
  }
  throw damagedFile();
}

async function readAt(file: FileHandle, position: number, length: number): Promise<Buffer> {
  if (position < 0) throw damagedFile();
  const { buffer, bytesRead } = await file.read(Buffer.alloc(length), 0, length, position);
  if (bytesRead < length) throw damagedFile();
  return buffer;
}

function damagedFile(): UnreadableObjectError {
  return new UnreadableObjectError('a file of the folder is damaged');
}
