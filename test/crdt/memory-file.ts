import type { SpillFile } from '../../src/crdt/memory/spilled-bytes.js';

/** The file of a disk that only exists in memory. */
export class MemoryFile implements SpillFile {
  content = Buffer.alloc(0);
  isFull = false;

  write(bytes: Uint8Array, position: number): boolean {
    if (this.isFull) return false;
    const end = position + bytes.length;
    if (end > this.content.length) this.content = Buffer.concat([this.content], end);
    this.content.set(bytes, position);
    return true;
  }

  read(target: Uint8Array, position: number): void {
    target.set(this.content.subarray(position, position + target.length));
  }
}
