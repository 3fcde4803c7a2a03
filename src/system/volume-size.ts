/** The size and the free space of a volume, from the result of `statfs`. */

interface Blocks {
  readonly frsize: number;
  readonly blocks: number;
  readonly bavail: number;
}

export interface VolumeSize {
  readonly totalBytes: number;
  readonly freeBytes: number;
}

/**
 * Undefined for a virtual file system that reports no size. Blocks count in `frsize` (statvfs(3)). `bsize` is the
 * preferred size of a transfer, which is 256 times larger on the shared folders of Docker Desktop.
 */
export function volumeSizeOf({ frsize, blocks, bavail }: Blocks): VolumeSize | undefined {
  return blocks === 0 ? undefined : { totalBytes: blocks * frsize, freeBytes: bavail * frsize };
}
