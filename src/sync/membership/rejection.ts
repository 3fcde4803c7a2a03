/**
 * Stops the writes of this process if all peers refuse it as evicted or replaced, because its writes would reach no
 * other node.
 *
 * One refusal is not sufficient, since a peer can be wrong. Writes stop only after this node was without any link for
 * `downAfterMs`, and continue when a member connects again.
 *
 * If the cluster has no secret, any process can connect and send a refusal. So a refusal is *credible* only if this
 * node has dialled the peer, or has known the peer as a member for `newcomerMs`. A member that refuses a handshake has
 * not proved its identity yet, so it signs the refusal.
 *
 * Other refusals count only if they still occur after `newcomerMs`. They cannot be ignored for ever: a member that has
 * restarted or joined while this node was cut off looks like a stranger, and this node may be unable to dial it.
 *
 * Example: `eu-1` was evicted by mistake while it was disconnected. When it returns, all members refuse it. Its clients
 * then receive errors, instead of confirmations for writes that no other node will ever have.
 */
import { type ErrorCode, MerganserError } from '../../base/error.js';
import type { Engine } from '../../store/engine.js';
import type { Links } from '../links.js';
import type { Link } from '../link.js';
import type { Identity } from '../wire/identity.js';
import type { Goodbye } from '../wire/message.js';
import { isSameProcess, type ProcessId } from './member-table.js';
import { isNewcomer } from './member.js';
import type { Members } from './members.js';

export interface RejectionOptions {
  /** Whether the cluster has a secret, which every peer must prove before it can send a message. */
  readonly hasSecret: boolean;
  /** The key pair of this process. It signs refusals, and verifies the signatures of peers. */
  readonly identity: Identity;
  /** The silence after which a member counts as down. */
  readonly downAfterMs: number;
  /** How long a new member counts as a *newcomer*, and is not fully trusted. */
  readonly newcomerMs: number;
}

/** A peer's refusal of this process, and the time of its arrival. */
interface Refusal {
  readonly code: ErrorCode;
  readonly message: string;
  readonly at: number;
}

export class Rejection {
  /** The reason why this process accepts no writes; undefined if it accepts them. */
  reason: string | undefined;
  readonly #store: Engine;
  readonly #members: Members;
  readonly #links: Links;
  readonly #options: RejectionOptions;
  /** The first credible or persistent refusal since this node last had a link to a member. */
  #refusal: Refusal | undefined;
  /** When any peer, credible or not, first refused this process since the last link. */
  #refusedSince: number | undefined;

  constructor(store: Engine, members: Members, links: Links, options: RejectionOptions) {
    this.#store = store;
    this.#members = members;
    this.#links = links;
    this.#options = options;
  }

  /** For the refusing side: signs the refusal of another process. Returns undefined if that process is a member. */
  sign(refused: ProcessId): string | undefined {
    const member = this.#members.get(refused.node);
    if (member !== undefined && isSameProcess(member, refused)) return undefined;
    return this.#options.identity.sign(refusalText(refused));
  }

  /** Whether a refusal of this process counts at once. */
  isCredible(link: Link, { signature }: Goodbye, now: number): boolean {
    const { hasSecret, identity, newcomerMs } = this.#options;
    if (hasSecret || link.dialled) return true;
    // `link.process` is the identity that the peer claims, which may be unproven.
    const member = link.process && this.#members.get(link.process.node);
    if (member === undefined || isNewcomer(member, now, newcomerMs)) return false;
    // The peer of a current link has completed the handshake, and so proved its identity. Any other peer must have
    // signed the refusal.
    if (link.isCurrent) return true;
    const { node, incarnation } = this.#store.replica;
    const text = refusalText({ node, incarnation, key: identity.key });
    return signature !== undefined && identity.verify(member.key, text, signature);
  }

  /** Records that a peer refused this process. */
  noteRefusal(link: Link, code: ErrorCode, goodbye: Goodbye, now: number): void {
    this.#refusedSince ??= now;
    const isPersistent = now - this.#refusedSince > this.#options.newcomerMs;
    if (isPersistent || this.isCredible(link, goodbye, now))
      this.#refusal ??= { code, message: goodbye.message, at: now };
  }

  /** Stops writes once a refusal has lasted for `downAfterMs` without any link, and allows them again after a link. */
  tick(now: number): void {
    if (this.#refusedSince === undefined) return;
    const isCutOff = !this.#members.isEmpty && !this.#members.isAnyLinked;
    if (!isCutOff) return this.#acceptWrites();
    if (this.#refusal === undefined) return;
    const hasLasted = now - this.#refusal.at >= this.#options.downAfterMs;
    if (hasLasted && this.reason === undefined) this.#refuseWrites(this.#refusal);
  }

  #refuseWrites({ code, message }: Refusal): void {
    const { node } = this.#store.replica;
    this.reason = `${code}: ${message}`;
    // A fenced store refuses every write with this error.
    this.#store.fence(new MerganserError(code, `all other nodes refuse this process: ${message}`), {
      isTemporary: true,
    });
    this.#links.report('rejected', node, `${node} accepts no more writes: ${message}`);
  }

  #acceptWrites(): void {
    const { node } = this.#store.replica;
    this.#refusal = undefined;
    this.#refusedSince = undefined;
    if (this.reason === undefined) return;
    this.reason = undefined;
    this.#store.removeTemporaryFence();
    this.#links.report('accepted', node, `${node} is connected again and accepts writes`);
  }
}

/** The text that the signature of a refusal covers. */
function refusalText({ node, incarnation, key }: ProcessId): string {
  return JSON.stringify(['refusal', node, incarnation, key]);
}
