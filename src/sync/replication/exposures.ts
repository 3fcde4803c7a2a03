/**
 * Tracks the *exposure* of each node that is out of contact: an upper bound of the writes that it may have received.
 * Acknowledgements are only a lower bound. The node cannot have extended a key that was created beyond its exposure, so
 * such a key need not wait for it when it expires.
 *
 * The exposure is the version vector at the last contact, joined with the exposures that peers report (inquiries.ts).
 * A period of store/replica/indexes/key-births.ts begins at that contact, and again whenever the exposure turns out to cover a
 * write that has arrived since.
 *
 * Example: `us` loses its link to `ap` at us:10. `eu` still reaches `ap`, and forwards writes up to us:14 before its
 * link breaks too. `us` learns that at us:15, so the keys that it creates from us:16 on are unknown to `ap`.
 *
 * A restarted peer cannot report what its last process has passed on. So each node that was not down yet when the link
 * to that process ended may have the writes that the peer brings.
 *
 * Assumption: a process that reaches a member which already counts as down does not end before another one hears of it.
 * Otherwise an extension can come too late to keep the content of its key. The replicas converge in any case.
 *
 * Cost: a look at each member per step, and at two vectors for each one that is out of contact. While one is, also at a
 * vector for each restarted member whose writes are still on their way.
 */
import { VersionVector } from '../../crdt/version-vector.js';
import type { Engine } from '../../store/engine.js';
import type { Frontier } from '../../store/writes/forgetting/frontier.js';
import type { Replica } from '../../store/replica/replica.js';
import { isIndirectlyConnected, isLinked, type Member } from '../membership/member.js';
import type { Membership } from '../membership/membership.js';

export interface Exposure {
  /** Undefined until this process has had contact, or has asked its peers. */
  vv: VersionVector | undefined;
  /** When contact ended; Infinity while it lasts. */
  lostAt: number;
  /** When it last counted as down, or was first heard of. */
  returnedAt: number;
  /** Since when it counts as down; Infinity if it does not, and -Infinity if `vv` rests only on the reports of peers. */
  downAt: number;
  /** The process that was last linked, or first heard of, and when its link ended. */
  incarnation: number | undefined;
  unlinkedAt: number;
  /** `Member.aliveAt` at the last update, which reveals a contact between two updates. */
  aliveAt: number | undefined;
  /** The first period with keys that the node cannot know, and the version vector at its beginning. */
  period: { readonly number: number; readonly vv: VersionVector } | undefined;
}

const IN_CONTACT = Number.POSITIVE_INFINITY;

export class Exposures {
  readonly #replica: Replica;
  readonly #frontier: Frontier;
  readonly #membership: Membership;
  readonly #byNode = new Map<string, Exposure>();
  /** The inputs of the last `#findUnmet`. */
  #tableHash = 0;
  #actorsVersion = -1;
  #evicted: readonly string[] = [];

  constructor({ replica, frontier }: Engine, membership: Membership) {
    this.#replica = replica;
    this.#frontier = frontier;
    this.#membership = membership;
  }

  /**
   * Must be called in each step, and before the queries.
   * @param askedAt every linked peer has answered an inquiry of this time
   */
  update(now: number, askedAt: number): void {
    const { members, own } = this.#membership;
    this.#findUnmet(now);
    let hasLostContact = false;
    const away = this.#membership.size.isLarge ? [] : this.outOfContact();
    for (const member of members.others()) {
      this.#observeProcess(member, away, now);
      if (this.#observe(member, now)) hasLostContact = true;
    }
    let isAnyAway = false;
    for (const [node, exposure] of this.#byNode) {
      if (exposure.lostAt === IN_CONTACT) continue;
      isAnyAway = true;
      // A lost peer can no longer report what it has forwarded since its last answer.
      const isUp = members.get(node)?.down === false;
      const mayHaveMore = hasLostContact && isUp;
      const isUnknownToAll = exposure.vv === undefined && own.state !== 'joining' && askedAt >= exposure.lostAt;
      if (mayHaveMore || isUnknownToAll) this.raise(node, this.#replica.vv);
      if (isUnknownToAll) exposure.downAt = Number.POSITIVE_INFINITY;
      if (!isUp) exposure.downAt = Math.min(exposure.downAt, now);
      if (!isUp) exposure.returnedAt = now;
      this.#updatePeriod(exposure);
    }
    if (!isAnyAway) this.#replica.keyBirths.clear();
  }

  /** Records that the node may have these writes. */
  raise(node: string, vv: VersionVector): void {
    const exposure = this.#byNode.get(node);
    if (exposure !== undefined) (exposure.vv ??= new VersionVector()).join(vv);
  }

  /** The writes of this replica that the node may have; undefined if that is unknown. */
  of(node: string): VersionVector | undefined {
    const exposure = this.#byNode.get(node);
    const vv = (exposure?.lostAt === IN_CONTACT ? this.#replica.vv : exposure?.vv)?.clone();
    vv?.meet(this.#replica.vv);
    return vv;
  }

  /** The nodes that have lost contact with this one. A third node may still reach them. */
  outOfContact(): string[] {
    const nodes: string[] = [];
    for (const [node, { lostAt }] of this.#byNode) if (lostAt !== IN_CONTACT) nodes.push(node);
    return nodes;
  }

  /** The nodes that no member seems to reach. */
  absent(includesEvicted = true): Exposure[] {
    return this.outOfContact()
      .filter((node) => this.#membership.members.get(node)?.down !== false)
      .filter((node) => includesEvicted || !this.isEvicted(node))
      .map((node) => this.#byNode.get(node) as Exposure);
  }

  /** The latest return of a member that only others reach; -Infinity if there is none. */
  get lastDistantReturn(): number {
    let time = Number.NEGATIVE_INFINITY;
    for (const member of this.#membership.members.others())
      if (!member.down && !isLinked(member)) time = Math.max(time, this.#byNode.get(member.node)?.returnedAt ?? time);
    return time;
  }

  isEvicted(node: string): boolean {
    return this.#evicted.includes(node) && this.#membership.members.get(node) === undefined;
  }

  /** Tracks the nodes outside the member table that may return: those on the disk, unknown writers, evicted servers. */
  #findUnmet(now: number): void {
    const { actors, node: ownName } = this.#replica;
    const { members, savedMembers, table } = this.#membership;
    const { evicted } = this.#frontier;
    const areSame = evicted.length === this.#evicted.length && evicted.every((node, i) => node === this.#evicted[i]);
    if (this.#tableHash === table.hash && this.#actorsVersion === actors.version && areSame) return;
    this.#evicted = evicted;
    this.#tableHash = table.hash;
    this.#actorsVersion = actors.version;
    const unmet = new Set([...savedMembers.unmet.map(({ node }) => node), ...members.unknownWriters(ownName)]);
    for (const node of evicted) if (node !== ownName && this.isEvicted(node)) unmet.add(node);
    for (const node of this.#byNode.keys())
      if (members.get(node) === undefined && !unmet.has(node)) this.#byNode.delete(node);
    for (const node of unmet) {
      const exposure = this.#findOrCreate(node, now);
      if (exposure.lostAt === IN_CONTACT) this.#endContact(node, exposure, now);
      exposure.unlinkedAt = Math.min(exposure.unlinkedAt, now);
    }
    for (const { node, incarnation } of savedMembers.unmet) this.#findOrCreate(node, now).incarnation ??= incarnation;
  }

  /** Returns whether a contact has just ended. */
  #observe(member: Member, now: number): boolean {
    const exposure = this.#findOrCreate(member.node, now);
    const wasInContact = exposure.lostAt === IN_CONTACT || (exposure.aliveAt ?? member.aliveAt) !== member.aliveAt;
    exposure.aliveAt = member.aliveAt;
    if (isLinked(member) || isIndirectlyConnected(member)) {
      exposure.lostAt = IN_CONTACT;
      exposure.downAt = Number.POSITIVE_INFINITY;
      exposure.period = undefined;
      return false;
    }
    if (wasInContact) this.#endContact(member.node, exposure, now);
    return wasInContact;
  }

  #observeProcess(member: Member, away: readonly string[], now: number): void {
    const exposure = this.#findOrCreate(member.node, now);
    exposure.incarnation ??= member.incarnation;
    exposure.unlinkedAt = Math.min(exposure.unlinkedAt, now);
    const hasLink = isLinked(member);
    if (exposure.incarnation !== member.incarnation && (hasLink || away.length > 0)) {
      // Without a link, what it brings is known only once all of it has come through others.
      const unreported = this.#unreportedWrites(member, hasLink ? member.brought : this.#replica.vv);
      for (const node of hasLink ? this.#byNode.keys() : away)
        if (this.#findOrCreate(node, now).downAt >= exposure.unlinkedAt) this.raise(node, unreported);
    }
    if (hasLink || member.relayedThrough !== undefined) exposure.incarnation = member.incarnation;
    if (hasLink) exposure.unlinkedAt = IN_CONTACT;
  }

  /** What a restarted peer brings, except the writes of this node and its other peers, which track their own. */
  #unreportedWrites(restarted: Member, brought: VersionVector): VersionVector {
    const { actors, node: ownName } = this.#replica;
    const writes = new VersionVector();
    brought.dots.forEach((dot, actor) => {
      const { node } = actors.get(actor);
      const writer = this.#membership.members.get(node);
      const isTracked = node === ownName || (writer !== undefined && writer !== restarted && isLinked(writer));
      if (!isTracked) writes.raise(actor, dot);
    });
    return writes;
  }

  #endContact(node: string, exposure: Exposure, now: number): void {
    exposure.lostAt = now;
    this.raise(node, this.#replica.vv);
  }

  #findOrCreate(node: string, now: number): Exposure {
    let exposure = this.#byNode.get(node);
    if (exposure === undefined) {
      exposure = {
        vv: undefined,
        lostAt: now,
        returnedAt: now,
        downAt: Number.NEGATIVE_INFINITY,
        incarnation: undefined,
        unlinkedAt: now,
        aliveAt: undefined,
        period: undefined,
      };
      this.#byNode.set(node, exposure);
    }
    return exposure;
  }

  #updatePeriod(exposure: Exposure): void {
    const { keyBirths, vv } = this.#replica;
    const { vv: exposed, period } = exposure;
    if (exposed === undefined) return;
    // Exposed writes that have not arrived have created no key here yet, and may never arrive.
    const isValid = period && exposed.dots.every((n, actor) => Math.min(n, vv.get(actor)) <= period.vv.get(actor));
    if (isValid !== true) exposure.period = { number: keyBirths.beginPeriod(), vv: vv.clone() };
  }
}
