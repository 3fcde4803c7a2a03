/** The size and the free space of a volume, from the result of `statfs`. */

interface Blocks {
  readonly bsize: number;
  /** Node.js has added it only recently, so an early release of version 26 may lack it. */
  readonly frsize?: number;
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
export function volumeSizeOf({ bsize, frsize = 0, blocks, bavail }: Blocks): VolumeSize | undefined {
  const unit = frsize > 0 ? frsize : bsize;
  return blocks === 0 ? undefined : { totalBytes: blocks * unit, freeBytes: bavail * unit };
}
