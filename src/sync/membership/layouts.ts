/** The members whose last handshake has named another number of partitions. They seem down until the split is complete. */
import { describeSplit, type Layout } from '../../base/cluster-name.js';

export class Layouts {
  readonly #others = new Map<string, number>();
  readonly #isMember: (node: string) => boolean;
  #own: Layout | undefined;

  constructor(isMember: (node: string) => boolean) {
    this.#isMember = isMember;
  }

  note(member: Layout, own: Layout): void {
    this.#own = own;
    if (member.partitions === own.partitions) this.#others.delete(member.node);
    else this.#others.set(member.node, member.partitions);
  }

  get apart(): string[] {
    return this.#members.map(({ node }) => node);
  }

  get counts(): number[] {
    return this.#members.map(({ partitions }) => partitions);
  }

  /** Whether a member has a layout that this node has yet to reach. */
  get isBehind(): boolean {
    return this.counts.some((partitions) => (this.#own as Layout).partitions % partitions !== 0);
  }

  /** Undefined unless a split is under way. */
  get remedy(): string | undefined {
    const members = this.#members;
    return members.length === 0 ? undefined : describeSplit([this.#own as Layout, ...members]);
  }

  get #members(): Layout[] {
    return [...this.#others].flatMap(([node, partitions]) => (this.#isMember(node) ? { node, partitions } : []));
  }
}
