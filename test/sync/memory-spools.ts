/** Spools without a disk, for which a test decides what has room. */
import type { SpoolFile, SpoolPort } from '../../src/store/replica/frames/spool.js';

export class MemorySpools implements SpoolPort {
  isDue = (): boolean => true;
  hasMemoryFor = (_bytes: number): boolean => true;
  diskBytes = Number.POSITIVE_INFINITY;
  opened = 0;
  reads = 0;
  readonly files = new Set<SpoolFile>();

  hasDiskFor(bytes: number): boolean {
    return bytes <= this.diskBytes;
  }

  crash(cause: unknown): never {
    throw new Error('the process ends', { cause });
  }

  open(): SpoolFile {
    let content = Buffer.alloc(0);
    const file: SpoolFile = {
      append: (bytes) => {
        const fits = this.hasDiskFor(content.length + bytes.length);
        if (fits) content = Buffer.concat([content, bytes]);
        return fits;
      },
      read: (position, length) => {
        if (!this.files.has(file) || position + length > content.length) throw new Error('a read outside the spool');
        this.reads++;
        return new Uint8Array(content.subarray(position, position + length));
      },
      close: () => void this.files.delete(file),
    };
    this.opened++;
    this.files.add(file);
    return file;
  }
}
