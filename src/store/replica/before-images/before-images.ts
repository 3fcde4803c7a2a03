/**
 * Before-images: copies of cell states for open snapshots. A cell is copied before it changes for the first time after
 * a snapshot was opened. So opening a snapshot copies nothing, and holding it takes memory only for cells that change.
 *
 * Example: a snapshot is opened while a counter is 5. The increment to 6 first copies the state with 5, and the
 * snapshot reads the copy. The increment to 7 copies nothing.
 *
 * When snapshots take too much memory, the largest one is closed by force. There are two limits: writes check the
 * images against `limitBytes`, and the node's memory control calls `limitKeptBytes`, which also counts deleted data.
 *
 * Invariants:
 *   - a cell without a before-image still has the state that it had when the snapshot was opened;
 *   - a cell with a non-empty before-image is not freed, because snapshots refer to it by its reusable number;
 *   - a cell that has an image in the newest snapshot has one in all others, so a write checks one snapshot only.
 * Cost: 8 to 12 bytes per cell and 20 per slot; some 50 ns for the first change of a counter, 2 ns for later ones.
 */
import { type ImagedReplica, CELLS_PER_SEGMENT, SnapshotImages } from './snapshot-images.js';

/** The memory is compared with the limit after this many images. */
const IMAGES_PER_CHECK = 1000;

export class BeforeImages {
  readonly #replica: ImagedReplica;
  /** Open snapshots, oldest first. */
  readonly #open: SnapshotImages[] = [];
  /** The last of `#open`. */
  #newest: SnapshotImages | undefined;
  /** Closed snapshots with copies that still have to be released. */
  readonly #closed: SnapshotImages[] = [];
  /** Number of images since the memory was last compared with the limit. */
  #imagesSinceCheck = 0;
  /** Maximum memory for the images of all snapshots, in bytes. */
  limitBytes: number = Number.POSITIVE_INFINITY;
  /**
   * A large frame from a peer counts as applied at once, but its cells are merged later, from an *overlay*
   * (frames/overlay.ts). During each such merge, `FrameMerger` sets this field to the id of the overlay. A snapshot
   * that was opened after the frame was applied must show the merged state, so `save` makes no image for it.
   *
   * This is a field rather than a parameter, because the merge also calls `save` indirectly, through `Replica.reindex`.
   */
  mergedOverlay: number | undefined;
  /** Called when a snapshot is closed because memory is short. */
  onForcedClose: (images: SnapshotImages) => void = () => undefined;
  /** The stores whose images count towards the same limits, including this one: a node's copies of partitions. */
  group: Set<BeforeImages> = new Set([this]);

  constructor(replica: ImagedReplica) {
    this.#replica = replica;
  }

  /** The images of the open snapshots, oldest first. */
  get open(): readonly SnapshotImages[] {
    return this.#open;
  }

  /** Whether `cleanUp` has work to do. */
  get hasClosed(): boolean {
    return this.#closed.length > 0;
  }

  get bytes(): number {
    return this.#open.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  get #openInGroup(): SnapshotImages[] {
    return [...this.group].flatMap(({ open }) => open);
  }

  /** Opens a snapshot. @param time milliseconds since 1970 */
  openSnapshot(time: number): SnapshotImages {
    const images = new SnapshotImages(this.#replica, time);
    this.#open.push(images);
    this.#newest = images;
    return images;
  }

  /** Closes a snapshot. Its memory is free after `cleanUp`. */
  closeSnapshot(images: SnapshotImages): void {
    if (images.isClosed) return;
    images.close();
    this.#open.splice(this.#open.indexOf(images), 1);
    this.#newest = this.#open.at(-1);
    this.#closed.push(images);
  }

  /** Frees memory by closing the largest snapshot. */
  closeLargest(sizeOf = ({ bytes }: SnapshotImages): number => bytes): void {
    const [first, ...others] = this.#openInGroup;
    if (first === undefined) return;
    const largest = others.reduce((max, images) => (sizeOf(images) > sizeOf(max) ? images : max), first);
    largest.isForcedClosed = true;
    for (const one of this.group) if (one.#open.includes(largest)) one.closeSnapshot(largest);
    this.onForcedClose(largest);
  }

  /**
   * Closes the largest snapshot if all snapshots together exceed `maxBytes`, counting their images and the deleted
   * data that they keep in memory. Brief snapshots, which close after copying one key, are exempt, so that a wide
   * document can be read on a full node.
   */
  limitKeptBytes(maxBytes: number): void {
    const sizeOf = ({ bytes, keptBytes, isBrief }: SnapshotImages): number => (isBrief ? 0 : bytes + keptBytes);
    if (this.#openInGroup.reduce((sum, images) => sum + sizeOf(images), 0) > maxBytes) this.closeLargest(sizeOf);
  }

  /** Copies a cell's state for each open snapshot that has no image of it. Must be called before the state changes. */
  save(cell: number): void {
    const newest = this.#newest;
    if (newest !== undefined && !newest.has(cell)) this.#addImages(cell);
  }

  /** Must be called before a cell is dropped. */
  dropCell(cell: number): void {
    for (const images of this.#open) images.delete(cell);
  }

  /** Whether a snapshot refers to the cell by its number, so that it must not be dropped. */
  isReferenced(cell: number): boolean {
    const refers = (images: SnapshotImages): boolean => images.hadState(cell);
    // Closed snapshots count too, because `cleanUp` needs the type of the cell to free its image.
    return this.#open.some(refers) || this.#closed.some(refers);
  }

  /** Frees about `cells` images of closed snapshots, one segment (block of cells) at a time. */
  cleanUp(cells: number): void {
    for (let left = cells; left > 0; left -= CELLS_PER_SEGMENT) {
      const [oldest] = this.#closed;
      if (oldest === undefined) return;
      const hasMoreSegments = oldest.releaseSegment();
      if (!hasMoreSegments) this.#closed.shift();
    }
  }

  /** The slow path of `save`. Also enforces `limitBytes`. */
  #addImages(cell: number): void {
    const merged = this.mergedOverlay;
    for (let i = 0; i < this.#open.length; i++) {
      const images = this.#open[i] as SnapshotImages;
      if (images.has(cell)) continue;
      const includesMergedFrame = merged !== undefined && images.overlayId === merged;
      if (includesMergedFrame) continue;
      images.addImage(cell);
      this.#imagesSinceCheck++;
    }
    if (this.#imagesSinceCheck < IMAGES_PER_CHECK) return;
    this.#imagesSinceCheck = 0;
    if (this.#openInGroup.reduce((sum, { bytes }) => sum + bytes, 0) > this.limitBytes) this.closeLargest();
  }
}
