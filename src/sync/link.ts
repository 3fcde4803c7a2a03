/**
 * A link to another node: which process is at its other end, how its messages number actors, and whether its transport
 * accepts data. The parts of the protocol keep all other state about a peer themselves (per-link.ts).
 */
import type { Member } from './membership/member.js';
import type { Replica } from '../store/replica.js';
import { ActorNumbers } from './wire/actor-numbers.js';
import type { Hello } from './wire/handshake.js';

/** What the transport knows about a link before its first message. */
interface Origin {
  /** Whether this node opened the link. */
  readonly dialled: boolean;
  /** Whether an operator configured the peer's address (a seed). This node requests eviction orders only there. */
  readonly isTrusted: boolean;
  /** The names of the nodes that the peer's certificate is for; undefined: it is for every node. */
  readonly certifiedNodes: ReadonlySet<string> | undefined;
  /** The address that this node has dialled, if a member has advertised it and no operator has configured it. */
  readonly memberAddress: string | undefined;
}

export class Link implements Origin {
  readonly id: number;
  readonly dialled: boolean;
  readonly isTrusted: boolean;
  readonly certifiedNodes: ReadonlySet<string> | undefined;
  readonly memberAddress: string | undefined;
  /** Translates the actor numbers in the messages of this link. */
  readonly actors: ActorNumbers;
  /** The process that the peer claims to be. The claim is proven once `member` is set. */
  process: Pick<Hello, 'node' | 'incarnation' | 'key'> | undefined;
  /** What this node knows about the peer as a member; undefined until the handshake has admitted the peer. */
  member: Member | undefined;
  /** Whether the transport accepts data. */
  writable = true;

  constructor(id: number, { dialled, isTrusted, certifiedNodes, memberAddress }: Origin, replica: Replica) {
    this.id = id;
    this.dialled = dialled;
    this.isTrusted = isTrusted;
    this.certifiedNodes = certifiedNodes;
    this.memberAddress = memberAddress;
    this.actors = new ActorNumbers(replica, () => replica.clock.wall);
  }

  /** Whether the peer is admitted, and this link has neither ended nor been replaced by a newer one. */
  get isCurrent(): boolean {
    return this.member?.linkId === this.id;
  }

  /** `member`, for code that runs only after the handshake. */
  get admittedMember(): Member {
    return this.member as Member;
  }
}
