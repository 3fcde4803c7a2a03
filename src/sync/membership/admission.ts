/**
 * Decides whether the process at the other end of a new link may take part in the cluster. Both sides send HELLO with
 * their name, cluster, clock and version vector, and answer the other's challenge with PROOF: a signature by the key
 * that HELLO names. A node sends its PROOF only when the peer may take part, which can take a moment if an earlier
 * process of the same node may still run (`NameOwnership.decideConnection`).
 *
 * Example: `eu-1` dials `us-1`.
 *
 *   eu-1                                          us-1
 *   HELLO, with the challenge x          →
 *                                        ←        HELLO, with the challenge y
 *                                        ←        PROOF: x, signed with its key
 *   PROOF: y, signed with its key        →
 *   admits `us-1`                                 admits `eu-1`
 *
 * The dialling node sends its PROOF last. It must first check that the dialled address belongs to the peer
 * (`#checkAddress`), and the peer's addresses arrive with the peer's PROOF, in its row of the member table. The dialled
 * node never waits for a PROOF before it sends its own, so there is no deadlock.
 *
 * Links to seeds need no address check, but follow the same order. If a node dials a peer twice, each side keeps the
 * link that it admits last, so both sides must admit the two links in the same order.
 *
 * The replicator calls these methods:
 *
 *   a link opens               `open` sends HELLO
 *   the peer's HELLO arrives   `receive` checks cluster, clock, certificate and membership. The dialled node tries to
 *                              send PROOF
 *   the peer's PROOF arrives   `receive` checks signature and address. The node that has dialled tries to send PROOF
 *   a tick before admission    `trySendProof` tries again
 *
 * The call that completes both proofs admits the peer (`#admitIfBothProved`). It returns the peer's version vector,
 * from which replication starts. A failed check throws, and the replicator closes the link with that error.
 *
 * All checks come before any data of the peer is used.
 */
import type { Reader } from '../../base/bytes.js';
import { parseCluster, describeLayouts, describeSplit } from '../../base/cluster-name.js';
import { MerganserError } from '../../base/error.js';
import { MAX_START_AHEAD_MS } from '../../base/limits.js';
import { PROTOCOL } from '../../base/protocol-version.js';
import { VersionVector } from '../../crdt/version-vector.js';
import type { Replica } from '../../store/replica/replica.js';
import { requiredProtocol } from '../../store/writes/version-gate.js';
import type { Links } from '../links.js';
import type { Link } from '../link.js';
import { PerLink } from '../per-link.js';
import { checkClaim, checkNewIssuers, checkOwnWrites } from '../replication/diverged-writes.js';
import { type Identity, proofText } from '../wire/identity.js';
import * as wire from '../wire/message.js';
import { type Hello, type Proof, readHello, readProof, writeHello, writeProof } from '../wire/handshake.js';
import { checkTypes } from './known-types.js';
import { type IncarnationId, isSameProcess, type MemberRow, statementOf, withoutMark } from './member-table.js';
import type { Membership } from './membership.js';

export interface AdmissionOptions {
  readonly cluster: string;
  readonly protocol?: number;
  readonly home?: string | undefined;
  readonly identity: Identity;
  /** Wall clock, milliseconds since 1970. */
  readonly wall: () => number;
  /** The largest accepted difference between the clocks of two nodes. It is checked only here. */
  readonly maxSkewMs: number;
}

/** The state of the handshake with one peer. */
interface Handshake {
  /** The challenge in this node's HELLO, which the peer must sign. */
  challenge: string;
  /** The peer's HELLO, once it has passed all checks. */
  hello: Hello | undefined;
  /** The peer's row of the member table, once its PROOF is verified. */
  provenRow: MemberRow | undefined;
  /** Whether this node has sent its own PROOF. */
  hasSentProof: boolean;
}

export class Admission {
  readonly #replica: Replica;
  readonly #options: AdmissionOptions;
  readonly #links: Links;
  readonly #membership: Membership;
  readonly #handshakes = new PerLink<Handshake>(() => ({
    challenge: '',
    hello: undefined,
    provenRow: undefined,
    hasSentProof: false,
  }));
  #firstHelloAt: number | undefined;

  constructor(replica: Replica, options: AdmissionOptions, links: Links, membership: Membership) {
    this.#replica = replica;
    this.#options = options;
    this.#links = links;
    this.#membership = membership;
  }

  /** Sends HELLO on a new link. */
  open(link: Link, isLargeCluster: boolean, now: number): void {
    const hello = {
      ...makeHello(this.#replica, this.#options),
      ...this.#membership.clusterId.forHello(link),
      ...this.#origin(now),
    };
    this.#handshakes.of(link).challenge = hello.challenge;
    this.#links.send(link, writeHello(isLargeCluster ? { ...hello, tableHash: this.#membership.table.hash } : hello));
  }

  /**
   * Processes a message of a peer that is not admitted yet. Returns the peer's version vector if this message admits
   * it. Errors: those of `checkClusterAndClock`, `OwnIncarnation.checkMayLink` and
   * `NameOwnership.decideConnection`; BAD_CERTIFICATE, NOT_A_MEMBER, UNKNOWN_TYPE, MALFORMED_MESSAGE.
   */
  receive(link: Link, kind: number, r: Reader, now: number): VersionVector | undefined {
    const handshake = this.#handshakes.of(link);
    const { hello } = handshake;
    if (hello === undefined) {
      if (kind !== wire.HELLO) throw new MerganserError('MALFORMED_MESSAGE', 'the first message is not a HELLO');
      return this.#receiveHello(link, readHello(r), now);
    }
    if (kind === wire.PROOF) {
      const row = this.#checkProof(link, handshake.challenge, hello, readProof(r));
      this.#checkAddress(link, row);
      handshake.provenRow = row;
      return link.dialled ? this.trySendProof(link, now) : this.#admitIfBothProved(link, now);
    }
    // Besides PROOF, the peer may only repeat its HELLO.
    if (kind !== wire.HELLO) throw new MerganserError('MALFORMED_MESSAGE', 'the second message is not a PROOF');
    checkSameProcess(readHello(r), hello);
    return undefined;
  }

  /**
   * Sends PROOF if the peer may take part and, on a link that this node has dialled, the peer's PROOF has passed its
   * checks. Until then, sends nothing, and must be called again later. Returns and throws like `receive`.
   */
  trySendProof(link: Link, now: number): VersionVector | undefined {
    const handshake = this.#handshakes.of(link);
    const { hello, hasSentProof } = handshake;
    if (hello === undefined || hasSentProof) return undefined;
    const { ownIncarnation, nameOwnership } = this.#membership;
    this.#checkClusterId(link, hello);
    // Throws if this process can have no links any more, or if the peer has the name of this node.
    ownIncarnation.checkMayLink(hello, now);
    // An incarnation is the start time of a process. If this node restarted with its clock set back, the peer may have
    // writes of a previous process with a higher incarnation. This call then tries to take a still higher one. If it
    // succeeds, it closes the other links, and throws to close this one.
    ownIncarnation.renumberIfSuperseded(link, hello, now);
    // Decide without waiting for the peer's PROOF. If both nodes have restarted, each may have to wait until the
    // other's earlier process is presumed dead, and the two waits should run in parallel.
    const mayTakePart = nameOwnership.decideConnection(link, hello, now) === 'admit';
    const awaitsProof = link.dialled && handshake.provenRow === undefined;
    if (!mayTakePart || awaitsProof) return undefined;
    const signature = this.#options.identity.sign(proofText(hello.challenge, hello.key, link.dialled));
    this.#links.send(link, writeProof({ signature, row: this.#membership.own }));
    handshake.hasSentProof = true;
    return this.#admitIfBothProved(link, now);
  }

  #origin(now: number): Pick<Hello, 'origin'> {
    const { home } = this.#options;
    this.#firstHelloAt ??= now;
    if (home === undefined) return {};
    return { origin: { home, ageMs: Math.max(0, Math.floor(now - this.#firstHelloAt)) } };
  }

  #receiveHello(link: Link, hello: Hello, now: number): VersionVector | undefined {
    // The identity in HELLO is only a claim. It is proven once `#admitIfBothProved` has admitted the peer.
    link.process = { node: hello.node, incarnation: hello.incarnation, key: hello.key };
    this.#checkLayout(hello);
    checkClusterAndClock(hello, this.#replica.node, this.#options);
    link.protocol = Math.min(hello.protocol, this.#options.protocol ?? PROTOCOL);
    checkProtocol(link, this.#replica);
    checkCertificate(link, hello);
    this.#checkIncarnation(hello);
    this.#checkIsMember(link, hello);
    this.#handshakes.of(link).hello = hello;
    this.#membership.noteRunning(hello, link, now);
    return this.trySendProof(link, now);
  }

  /** Refuses a peer of this cluster that has another number of partitions. Errors: WRONG_CLUSTER. */
  #checkLayout({ node, cluster, vv }: Hello): void {
    const peer = { ...parseCluster(cluster), node };
    const own = { ...parseCluster(this.#options.cluster), node: this.#replica.node };
    if (peer.cluster !== own.cluster) return;
    const { layouts, members } = this.#membership;
    // A member that has lost its data, and has a wrong flag, is no reason to split the others.
    // Nor is a process on a copy of its folder, while the member itself is linked.
    const isMember = this.#knownRow(node) !== undefined && vv.length > 0 && members.get(node)?.linkId === undefined;
    layouts.note(isMember ? peer : { ...own, node }, own);
    if (peer.partitions === own.partitions) return;
    throw new MerganserError(
      'WRONG_CLUSTER',
      isMember ? describeSplit([peer, own], layouts.counts) : describeLayouts(peer, own),
    );
  }

  /**
   * Refuses an incarnation (the start time of a process) that lies far in the future. Each restart needs a higher
   * incarnation, so a huge one could use up the safe integers and block the node's name. A process in the member table
   * is exempt, because it was admitted before. Errors: CLOCK_SKEW.
   */
  #checkIncarnation(hello: Hello): void {
    const { node, incarnation } = hello;
    const ahead = incarnation - this.#options.wall();
    if (ahead <= MAX_START_AHEAD_MS) return;
    const known = this.#membership.table.get(node);
    if (known !== undefined && isSameProcess(hello, known)) return;
    const years = Math.round(ahead / (365 * 86_400_000));
    const message = `${node} started when its clock was ${years} years ahead: correct the clock and restart ${node}`;
    throw new MerganserError('CLOCK_SKEW', message);
  }

  /**
   * Refuses an unknown node that answers at an address from the member table. It may belong to another cluster and have
   * been given the address of a member that is down. The name of the cluster does not reveal that, because both
   * clusters may have the default name. Errors: NOT_A_MEMBER.
   */
  #checkIsMember({ dialled, isTrusted }: Link, { node }: Hello): void {
    // A trusted link leads to a seed: an operator has configured the address. Any node may answer there.
    const isMemberAddress = dialled && !isTrusted;
    if (!isMemberAddress || this.#knownRow(node) !== undefined) return;
    throw new MerganserError(
      'NOT_A_MEMBER',
      `${node} answers at the address of a member, but ${this.#replica.node} does not know it`,
    );
  }

  /**
   * Refuses a peer that does not advertise the dialled address. This prevents a man-in-the-middle attack: the member
   * that owns the address could relay the handshake to the peer, and then impersonate each side to the other.
   *
   * The addresses of the peer's previous process count too, because a restarted node without seeds depends on being
   * dialled there. Errors: NOT_A_MEMBER.
   */
  #checkAddress({ memberAddress }: Link, row: MemberRow): void {
    // Incoming links and links to seeds have no `memberAddress`, and need no check.
    if (memberAddress === undefined) return;
    // Verify the row's signature, because a man in the middle could have changed the name or the addresses.
    const isSigned = this.#options.identity.verify(row.key, statementOf(row), row.signature);
    const addresses = [...row.addresses, ...(this.#knownRow(row.node)?.addresses ?? [])];
    if (isSigned && addresses.includes(memberAddress)) return;
    throw new MerganserError('NOT_A_MEMBER', `${row.node} answers at ${memberAddress}, but does not advertise it`);
  }

  #checkClusterId(link: Link, hello: Hello): void {
    const { clusterId, members } = this.#membership;
    if (members.get(hello.node)?.linkId === undefined)
      clusterId.adoptIfReborn(link, hello, this.#replica.actors, (node) => this.#knownRow(node));
    clusterId.check(link, hello, this.#knownRow(hello.node), this.#replica.node);
  }

  /** The row of a node in the member table, or else among the members that were saved to disk before a restart. */
  #knownRow(node: string): MemberRow | undefined {
    const { table, savedMembers } = this.#membership;
    return table.get(node) ?? savedMembers.unmet.find((row) => row.node === node);
  }

  /** Verifies the peer's PROOF, and returns the peer's row of the member table. Errors: MALFORMED_MESSAGE. */
  #checkProof(link: Link, challenge: string, hello: Hello, { signature, row }: Proof): MemberRow {
    const { identity } = this.#options;
    const { node, incarnation, key } = hello;
    const isRowOfSender = row.node === node && row.incarnation === incarnation && row.key === key;
    const hasPeerDialled = !link.dialled;
    const text = proofText(challenge, identity.key, hasPeerDialled);
    // Strip the marks `suspect` and `evicted` from the row, because the row's signature does not cover them.
    if (isRowOfSender && identity.verify(key, text, signature)) return withoutMark(row);
    throw new MerganserError('MALFORMED_MESSAGE', `the peer is not the process of ${node} that it claims to be`);
  }

  /**
   * Admits the peer if both sides have sent PROOF, and returns its version vector. Returns undefined if a PROOF is
   * still missing, or if the link was closed as a duplicate of another link to the same peer.
   */
  #admitIfBothProved(link: Link, now: number): VersionVector | undefined {
    const { hello, provenRow: row, hasSentProof } = this.#handshakes.of(link);
    if (hello === undefined || row === undefined || !hasSentProof) return undefined;
    checkTypes(this.#replica, row);
    // Another link may have brought an ID meanwhile.
    this.#checkClusterId(link, hello);
    const vv = importVersionVector(hello, this.#replica);
    const member = this.#membership.connect(link, row, now);
    if (member === undefined) return undefined;
    this.#membership.clusterId.noteAdmitted(link, hello);
    member.home = hello.origin?.home;
    this.#membership.rivals.noteAdmitted(hello);
    // Release the named version vector, which takes some 200 bytes per actor.
    this.#handshakes.of(link).hello = { ...hello, vv: [] };
    if (hello.tableHash !== undefined) this.#membership.gossip.noteHello(link, hello.tableHash);
    link.actors.peer = hello.node;
    this.#replica.clock.observe(hello.hlc);
    member.acknowledged = vv.clone();
    member.brought = vv.clone();
    this.#links.report('up', member.node, `${member.node} in ${member.region} is connected`, link);
    return vv;
  }
}

export function makeHello(replica: Replica, options: AdmissionOptions): Hello {
  // Actor numbers are local, so each entry names its actor in full. `issuers` are the incarnations that wrote as the
  // actor (base/issuers.ts), and `n` is its last dot here.
  const vv = replica.vv.dots
    .map((n, i) => {
      const { node, incarnation } = replica.actors.get(i);
      return { node, incarnation, issuers: replica.actors.issuers(i), n };
    })
    .filter((entry) => entry.n > 0);
  return {
    protocol: options.protocol ?? PROTOCOL,
    oldestProtocol: requiredProtocol(replica),
    cluster: options.cluster,
    node: replica.node,
    incarnation: replica.incarnation,
    key: options.identity.key,
    challenge: options.identity.challenge(),
    wall: Math.max(0, Math.floor(options.wall())),
    hlc: replica.clock.last,
    // Whether this node's member table names every node that has ever written.
    complete: replica.cluster.knowsAllNodes(),
    vv,
  };
}

/** Refuses a peer that is too old for the data of this replica. Errors: UNSUPPORTED_VERSION. */
export function checkProtocol(link: Link, replica: Replica): void {
  if (link.canCarry(replica)) return;
  const cause = `the data of ${replica.node} needs version ${requiredProtocol(replica)} of the protocol`;
  throw new MerganserError('UNSUPPORTED_VERSION', `${cause}: upgrade ${link.process?.node}, without --compatible-with`);
}

/** Refuses a peer of another cluster, or with a very different clock. Errors: WRONG_CLUSTER, CLOCK_SKEW. */
function checkClusterAndClock(hello: Hello, ownName: string, { cluster, maxSkewMs, wall }: AdmissionOptions): void {
  if (hello.cluster !== cluster) {
    const clusters = `${hello.node} is in cluster "${hello.cluster}", ${ownName} in "${cluster}"`;
    throw new MerganserError('WRONG_CLUSTER', clusters);
  }
  if (Math.abs(hello.wall - wall()) > maxSkewMs) {
    const clocks = `${hello.node} has ${hello.wall}, ${ownName} has ${wall()} milliseconds since 1970`;
    const seconds = Math.round(Math.abs(hello.wall - wall()) / 1000);
    throw new MerganserError(
      'CLOCK_SKEW',
      `the clocks are ${seconds} s apart: ${clocks}; the bound is ${maxSkewMs} ms`,
    );
  }
}

/** Refuses a peer that uses a node name which its certificate does not allow. Errors: BAD_CERTIFICATE. */
function checkCertificate({ certifiedNodes }: Link, { node }: Hello): void {
  if (certifiedNodes === undefined || certifiedNodes.has(node)) return;
  const names = [...certifiedNodes].join(' and ');
  throw new MerganserError('BAD_CERTIFICATE', `${node} has a certificate that is only for ${names}`);
}

/**
 * Adds the actors of the peer's version vector to the local actor table, and returns the vector in local actor numbers.
 * Errors: DUPLICATE_NODE, TOO_MANY_ACTORS, DIVERGED_WRITES; those of `checkNewIssuers` and `checkOwnWrites`.
 */
function importVersionVector(hello: Hello, replica: Replica): VersionVector {
  const vv = new VersionVector();
  const { actors } = replica;
  const claims = hello.vv.map((actor) => ({ actor, issuers: actor.issuers, n: actor.n }));
  // Check all entries before the actor table changes. An entry can reveal that a restarted node has reused the dots of
  // writes that still exist on one side of this link (diverged-writes.ts).
  for (const claim of claims) {
    checkNewIssuers(replica, replica.clock.wall, claim);
    checkClaim(replica, hello.node, claim);
  }
  const unknownCount = hello.vv.filter((actor) => actors.actorNamed(actor) === undefined).length;
  // A single peer may use at most half of the free actor numbers, so that a faulty peer cannot exhaust them.
  if (unknownCount > 1 + actors.room / 2)
    throw new MerganserError('TOO_MANY_ACTORS', `${hello.node} names ${unknownCount} actors that are not known here`);
  for (const { actor, issuers, n } of claims) {
    const { node, incarnation } = actor;
    const isPeerItself = node === hello.node && incarnation === hello.incarnation;
    const local = actors.intern(node, incarnation, isPeerItself);
    actors.addIssuers(local, issuers);
    vv.set(local, n);
  }
  // Throws if the peer claims to have writes of this node that this node has never sent.
  checkOwnWrites(vv, replica);
  return vv;
}

/** Accepts a repeated HELLO or PROOF only from the same process. Errors: MALFORMED_MESSAGE. */
export function checkSameProcess(repeated: IncarnationId, known: IncarnationId): void {
  if (repeated.node === known.node && repeated.incarnation === known.incarnation) return;
  throw new MerganserError('MALFORMED_MESSAGE', `${known.node} now calls itself ${repeated.node}`);
}
