/**
 * Gives all members the notice with which a node sells after its split (store/data-types/escrow/split-notices.ts). It travels over
 * HTTP, because nodes of two layouts do not link.
 *
 * An empty file tells the first process after a split to do so. Its name has an incarnation beyond those of all old stores.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { askMember, otherMembers } from '../../assembly/member-requests.js';
import type { NodeParts } from '../../assembly/node-parts.js';
import type { Folder } from '../../storage/disk.js';
import { SPLIT_NOTICE_PREFIX } from '../../storage/folder-swap.js';

const [FIRST_RETRY_MS, LAST_RETRY_MS] = [250, 4_000];

export class SplitNotice {
  /** This process must have a higher incarnation, because a notice covers only the rows of earlier ones. */
  readonly above: number;
  /** Whether all members have it. */
  isConfirmed = false;
  readonly #previous: number;

  private constructor(above: number, previous: number) {
    this.above = Math.max(above, previous);
    this.#previous = previous;
  }

  static async record(folder: Folder, above: number): Promise<void> {
    await (await folder.create(SPLIT_NOTICE_PREFIX + above)).close();
    await folder.sync();
  }

  /** Removes the file, if there is one. @param previous the last incarnation of the node */
  static async claim(folder: Folder, previous: number): Promise<SplitNotice | undefined> {
    const name = (await folder.names()).find((one) => one.startsWith(SPLIT_NOTICE_PREFIX));
    if (name === undefined) return undefined;
    await folder.remove(name);
    return new SplitNotice(Number(name.slice(SPLIT_NOTICE_PREFIX.length)) || 0, previous);
  }

  /** Resolves once all members have the notice, the split is complete, or the node has stopped. */
  async deliver(host: NodeParts): Promise<void> {
    const { node, incarnation } = host.engine.replica;
    const { spendingRecord } = host.engine.rights.evidence;
    // This log tells later processes that their folder is not from before the notice.
    spendingRecord?.begin();
    const notice = { node, incarnation, previous: this.#previous };
    const witnesses = new Set<unknown>();
    const lacking = (): string[] => otherMembers(host).flatMap((one) => (witnesses.has(one.node) ? [] : one.node));
    const tell = async (member: string): Promise<void> => {
      const answer = await askMember(host, member, '/v1/admin/partitions/notice', notice).catch(() => undefined);
      if (Array.isArray(answer?.['witnesses'])) for (const one of answer['witnesses']) witnesses.add(one);
      this.isConfirmed ||= lacking().length === 0;
    };
    for (let ms = FIRST_RETRY_MS; !host.driver.isStopped; ms = Math.min(2 * ms, LAST_RETRY_MS)) {
      if (otherMembers(host).every(({ linked }) => linked)) return;
      await Promise.all(lacking().map(tell));
      this.isConfirmed ||= lacking().length === 0;
      if (this.isConfirmed) return;
      await pause(ms, undefined, { ref: false });
    }
  }
}
