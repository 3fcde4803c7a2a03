/**
 * A link to another node: which process is at its other end, how its messages number actors, and whether its transport
 * accepts data. The parts of the protocol keep all other state about a peer themselves (per-link.ts).
 */
import { OLDEST_PROTOCOL, PROTOCOL } from '../base/protocol-version.js';
import type { Member } from './membership/member.js';
import type { Replica } from '../store/replica/replica.js';
import { requiredProtocol } from '../store/writes/version-gate.js';
import { ActorNumbers } from './wire/actor-numbers.js';
import type { Hello } from './wire/handshake.js';

/** What the transport knows about a link before its first message. */
interface Origin {
  /** Whether this node opened the link. */
  readonly dialled: boolean;
  /** Whether an operator configured this address (a seed). Orders to evict members are fetched only from seeds. */
  readonly isTrusted: boolean;
  /** The node names that the peer's certificate allows it to use; undefined if it may use any name. */
  readonly certifiedNodes: ReadonlySet<string> | undefined;
  /** The dialled address, if it came from the member table. Undefined for a seed and for an incoming link. */
  readonly memberAddress: string | undefined;
  /** The dialled address of a seed. */
  readonly seedAddress?: string | undefined;
}

export class Link implements Origin {
  readonly id: number;
  readonly dialled: boolean;
  readonly isTrusted: boolean;
  readonly certifiedNodes: ReadonlySet<string> | undefined;
  readonly memberAddress: string | undefined;
  readonly seedAddress: string | undefined;
  /** Each node numbers the actors in its own way. This translates the peer's numbers into the local ones. */
  readonly actors: ActorNumbers;
  /**
   * The name, incarnation and public key that the peer claims in HELLO, its first message; undefined before that. The
   * claim is proven once `member` is set.
   */
  process: Pick<Hello, 'node' | 'incarnation' | 'key'> | undefined;
  /** What this node knows about the peer as a member; undefined until the handshake has admitted the peer. */
  member: Member | undefined;
  /** The newest protocol version that both ends support; known from the peer's HELLO on. */
  protocol: number = OLDEST_PROTOCOL;
  /** False while the transport applies backpressure. The driver sets it through `Replicator.writable`. */
  writable = true;
  /** Whether no frames may pass, because this replica lacks values (replication/missing-values.ts). */
  isIsolated = false;
  /** The shortest round trip that heartbeats have measured, which tells how far away the peer is. */
  leastRttMs: number = Number.POSITIVE_INFINITY;

  constructor(
    id: number,
    { dialled, isTrusted, certifiedNodes, memberAddress, seedAddress }: Origin,
    replica: Replica,
  ) {
    this.id = id;
    this.dialled = dialled;
    this.isTrusted = isTrusted;
    this.certifiedNodes = certifiedNodes;
    this.memberAddress = memberAddress;
    this.seedAddress = seedAddress;
    this.actors = new ActorNumbers(replica, () => replica.clock.wall);
  }

  /** Whether the peer is admitted, and this link has neither ended nor been replaced by a newer one. */
  get isCurrent(): boolean {
    return this.member?.linkId === this.id;
  }

  /** Whether the peer understands all data of the replica. */
  canCarry(replica: Replica): boolean {
    return this.protocol === PROTOCOL || this.protocol >= requiredProtocol(replica);
  }

  /** `member`, for code that runs only after the handshake. */
  get admittedMember(): Member {
    return this.member as Member;
  }
}
