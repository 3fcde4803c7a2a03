/**
 * Release 0.5 freed values before their replacements had arrived, and noted such *gaps* in the member file. A node that
 * starts from that folder has half of a transfer, so it waits for the rest as long as any member may still bring it.
 */
import { VersionVector } from '../../../crdt/version-vector.js';
import type { Replica } from '../../../store/replica/replica.js';
import type { Link } from '../../../sync/link.js';
import { isLinked } from '../../../sync/membership/member.js';
import type { Membership } from '../../../sync/membership/membership.js';
import type { MissingValues, Report } from '../../../sync/replication/missing-values.js';

export interface SavedGap {
  readonly node: string;
  readonly top: readonly (readonly [node: string, incarnation: number, dot: number])[];
}

type Cluster = Pick<Membership, 'members' | 'savedMembers'>;

export class FreedValues implements MissingValues {
  readonly #replica: Replica;
  readonly #cluster: Cluster;
  /** By sender: the version vector of its frame. */
  readonly #gaps = new Map<string, VersionVector>();
  readonly #onGiveUp: (sender: string) => void;

  /** Call it after the data folder was read. */
  constructor(replica: Replica, cluster: Cluster, saved: readonly SavedGap[], onGiveUp: (sender: string) => void) {
    const { actors, vv } = replica;
    this.#replica = replica;
    this.#cluster = cluster;
    this.#onGiveUp = onGiveUp;
    for (const { node, top: dots } of saved) {
      const top = new VersionVector();
      for (const [writer, incarnation, dot] of dots) top.set(actors.intern(writer, incarnation), dot);
      if (!vv.covers(top)) this.#gaps.set(node, top);
    }
  }

  get blocker(): string | undefined {
    if (this.#gaps.size === 0) return undefined;
    const [sender] = this.#gaps.keys();
    return `catching up with ${sender}, for whose data release 0.5 has freed the old values; if it is down, start it; only if it is gone for good, evict it and lose the keys that it has overwritten`;
  }

  /** To a peer that lacks the new value, a freed one looks deleted. */
  isolates({ admittedMember }: Link): boolean {
    return this.#gaps.size > 0 && [...this.#gaps.values()].some((top) => !admittedMember.acknowledged.covers(top));
  }

  tick(report: Report): void {
    for (const [node, top] of this.#gaps) {
      if (this.#replica.vv.covers(top)) this.#gaps.delete(node);
      else if (!this.#mayArrive(node, top)) this.#giveUp(node, report);
    }
  }

  #mayArrive(node: string, top: VersionVector): boolean {
    const { members, savedMembers } = this.#cluster;
    if ([...members.others()].some(({ acknowledged }) => acknowledged.covers(top))) return true;
    const sender = members.get(node);
    return sender === undefined ? savedMembers.unmet.some((row) => row.node === node) : !isLinked(sender);
  }

  #giveUp(node: string, report: Report): void {
    this.#gaps.delete(node);
    this.#onGiveUp(node);
    const cause = `${node} has lost changes for which release 0.5 had freed the old values here`;
    report(node, `${cause}: restore these keys from a backup`);
  }
}
