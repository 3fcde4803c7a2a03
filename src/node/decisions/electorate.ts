/**
 * What the member table says about who can vote.
 *
 * A cluster stores no voters until its first decision, so that an upgrade or an idle cluster writes nothing. The first
 * voters follow from the servers instead. Nodes that have joined one side of a network partition must not give it a
 * majority, so the first term also needs one of the servers that this node knew when it last reached them all.
 *
 * A process without earlier data may have forgotten its votes. It takes no part until it has reached all servers.
 */
import type { Engine } from '../../store/engine.js';
import { areSameVoters, type Config, isQuorum, votersOf } from '../../sync/decisions/consensus.js';
import { chooseVoters } from '../../sync/decisions/voters.js';
import { endsWithApplication, hasLeftOrWasEvicted, type MemberRow } from '../../sync/membership/member-table.js';
import { isIndirectlyConnected } from '../../sync/membership/member.js';
import type { Replicator } from '../../sync/replicator.js';

/** By then, others have passed on the writes of a member that this node has no link to, or reported it as silent. */
const FORWARDED_MS = 2000;

export interface ElectorateHost {
  readonly engine: Engine;
  readonly replicator: Replicator;
  /** Whether the process has started with the data of an earlier one. */
  readonly hasOwnData: boolean;
  /** Why there may be members that the table lacks, with the remedy. */
  unknownMembers(): string | undefined;
}

export class Electorate {
  readonly #host: ElectorateHost;
  /** The servers when this process last reached them all, or else those of its data folder. */
  #known: readonly MemberRow[] | undefined;
  /** The hash of the member table at that time; undefined if this process has not reached them yet. */
  #reachedAt: number | undefined;
  #isAssumed = false;
  #now = 0;

  constructor(host: ElectorateHost) {
    this.#host = host;
  }

  /** Call it in each step. */
  update(now: number): void {
    const { hasOwnData, replicator } = this.#host;
    const { hash } = replicator.membership.table;
    this.#now = now;
    if (hash === this.#reachedAt) return;
    if (hasOwnData) this.#known ??= this.servers();
    // A restarted node without seeds is alone until its cluster dials it.
    else if (this.#known?.length === 1 && !this.#isAssumed) this.#known = this.#reachedAt = undefined;
    if (this.#unreached().length > 0 || this.#mayLackMembers) return;
    this.#known = this.servers();
    this.#reachedAt = hash;
  }

  get mayVote(): boolean {
    return this.#known !== undefined;
  }

  /** Whether this node is the whole cluster. */
  get isAlone(): boolean {
    const { members, savedMembers } = this.#host.replicator.membership;
    return members.isEmpty && savedMembers.expected.length === 0 && !this.#mayLackMembers;
  }

  get #mayLackMembers(): boolean {
    return !this.#isAssumed && this.#host.unknownMembers() !== undefined;
  }

  /** The members, up or down. Those that end with their application count only if there are no others. */
  servers(): MemberRow[] {
    const { membership, carrier } = this.#host.replicator;
    const rows = [...membership.table.all(), ...membership.savedMembers.expected];
    const members = rows.filter((row) => !hasLeftOrWasEvicted(row));
    // The copy of a partition has no address of its own.
    const lasting = members.filter((row) => carrier !== undefined || !endsWithApplication(row));
    return lasting.length > 0 ? lasting : members;
  }

  isMember(node: string): boolean {
    const { table, savedMembers } = this.#host.replicator.membership;
    const row = table.get(node) ?? savedMembers.expected.find((saved) => saved.node === node);
    return row !== undefined && !hasLeftOrWasEvicted(row);
  }

  /** Whether its writes can be expected to arrive, on a link or through other members. */
  isUp(node: string): boolean {
    const { members, own } = this.#host.replicator.membership;
    const member = members.get(node);
    if (member === undefined) return node === own.node;
    return members.isAnyLinked && !member.down && member.stoppedAt === undefined;
  }

  /** Whether it is up, has joined, and is not about to end. */
  isServing(node: string): boolean {
    return this.isUp(node) && this.#host.replicator.membership.table.get(node)?.announced === 'alive';
  }

  /** The voters that the servers should have. A voter stays as long as it serves. */
  wantedVoters(present: Config, decider: string | undefined): string[] {
    const voters = votersOf(present);
    return chooseVoters(
      this.servers(),
      (node) => this.isServing(node),
      (node) => voters.includes(node),
      (node) => node === decider,
    );
  }

  /** The voters of the first term; undefined if this node cannot tell them. */
  firstConfig(): Config | undefined {
    const { engine, replicator } = this.#host;
    const hasNotStopped = (node: string): boolean => {
      const member = replicator.membership.members.get(node);
      return member?.stoppedAt === undefined || !engine.replica.vv.covers(member.acknowledged);
    };
    const votersAmong = (servers: readonly MemberRow[]): string[] =>
      servers.length < 3 ? chooseVoters(servers, hasNotStopped) : chooseVoters(servers);
    const known = this.#known?.filter(({ node }) => this.isMember(node)) ?? [];
    // The other of two servers may have begun to decide alone while this one was stopped.
    if (known.length === 0 || (known.length < 3 && this.#reachedAt === undefined)) return undefined;
    const [voters, next] = [votersAmong(known), votersAmong(this.servers())];
    return areSameVoters(voters, next) ? { voters } : { voters, next };
  }

  /** Whether so many voters have left that the rest must begin an epoch, and this node has all that they have left behind. */
  mustReplace(config: Config): boolean {
    if (isQuorum(config, (node) => this.isMember(node))) return false;
    const { engine, replicator } = this.#host;
    const { members, table } = replicator.membership;
    const hasWrites = [...members.others()].every(({ acknowledged }) => engine.replica.vv.covers(acknowledged));
    return hasWrites && table.hash === this.#reachedAt && this.#unreached().length === 0;
  }

  /** Why this node cannot name the first voters, with the remedy. */
  describeDoubt(): string {
    const unreached = this.#unreached();
    if (unreached.length === 0) return this.#host.unknownMembers() ?? 'this node is still joining its cluster';
    return `this node has not reached ${unreached.join(', ')} since its start: start them, or run merganser failover`;
  }

  /** An operator has declared that the servers which are down do not decide. */
  assumeReached(): void {
    this.#known ??= this.servers();
    this.#isAssumed = true;
  }

  /** The other servers of which this node may lack writes, or which may know further members. */
  #unreached(): string[] {
    const { engine, replicator } = this.#host;
    const { members, own } = replicator.membership;
    const isReached = (node: string): boolean => {
      const member = members.get(node);
      if (member === undefined || member.down || member.stoppedAt !== undefined) return false;
      if (member.linkId === undefined) return isIndirectlyConnected(member) && this.#now - member.metAt > FORWARDED_MS;
      return replicator.linkState(member.linkId)?.hasSameTable === true && engine.replica.vv.covers(member.brought);
    };
    return this.servers().flatMap(({ node }) => (node === own.node || isReached(node) ? [] : node));
  }
}
