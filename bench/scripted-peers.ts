/**
 * Plays all other nodes of a large cluster for one real node. Real peers would each need as much memory as that node.
 *
 * The peers share one real store, in which each writes as its own actor, and they encode frames with the real codec.
 * Otherwise a peer *mirrors* the node: it returns each heartbeat, ACK and table message, because a peer with the same
 * code and the same data would send the same. For that, the shared store numbers the actors as the node does.
 */
import { Reader, Writer } from '../src/base/bytes.js';
import { VersionVector } from '../src/crdt/version-vector.js';
import type { NodeParts } from '../src/node/assembly/node-parts.js';
import { newIdentity } from '../src/node/cluster/peers/identity.js';
import { Engine } from '../src/store/engine.js';
import { type MemberRow, statementOf } from '../src/sync/membership/member-table.js';
import { readTable, writeTable } from '../src/sync/membership/table-message.js';
import { readDefinitions } from '../src/sync/wire/actor-numbers.js';
import { CellBitSet } from '../src/sync/wire/cell-bit-set.js';
import { encodeShortFrame } from '../src/sync/wire/frame.js';
import { readFragment } from '../src/sync/wire/fragment-message.js';
import { readHello, writeHello, writeProof } from '../src/sync/wire/handshake.js';
import { type Identity, proofText } from '../src/sync/wire/identity.js';
import * as wire from '../src/sync/wire/message.js';

export interface Peer {
  /** Its actor, and also its link. */
  readonly id: number;
  readonly identity: Identity;
  readonly row: MemberRow;
  readonly definedCells: CellBitSet;
  readonly lastTop: VersionVector;
  sentFrames: number;
  receivedFrames: number;
  confirmedDefinitions: number;
  /** The last WANT of the node. */
  want: wire.Want | undefined;
}

export class ScriptedPeers {
  readonly all: Peer[] = [];
  readonly store: Engine;
  readonly #node: NodeParts;
  readonly #send: (link: number, bytes: Uint8Array) => void;
  /** The state of the store at the last frame. */
  #sent = { base: new VersionVector(), feedPosition: 0 };
  #wants = 0;

  constructor(node: NodeParts, send: (link: number, bytes: Uint8Array) => void) {
    const { replica } = node.engine;
    this.#node = node;
    this.#send = send;
    this.store = new Engine({ node: replica.node, incarnation: replica.incarnation, clock: Date.now });
  }

  add(node: string, region: string): Peer {
    const identity = newIdentity();
    const row = { ...this.#node.replicator.membership.own, node, region, key: identity.key };
    const peer = {
      id: this.store.replica.actors.intern(node, row.incarnation),
      identity,
      row: { ...row, signature: identity.sign(statementOf(row)) },
      definedCells: new CellBitSet(),
      lastTop: new VersionVector(),
      sentFrames: 0,
      receivedFrames: 0,
      confirmedDefinitions: 0,
      want: undefined,
    };
    this.store.replica.vv.set(peer.id, 0);
    this.all.push(peer);
    return peer;
  }

  write({ id }: Peer, name: string, value: unknown): void {
    this.store.replica.self = id;
    this.store.reservedRegister(name).set(value);
  }

  /** The peer from which the node requests the changes of a writer. */
  sourceOf(writer: Peer): Peer {
    return this.all.find((peer) => isSource(peer, writer)) ?? writer;
  }

  /** Sends the writes since the last frame. */
  sendFrame(peer: Peer): void {
    const { replica } = this.store;
    const { base, feedPosition } = this.#sent;
    const { confirmedDefinitions } = peer;
    const state = { ...peer, feedPosition };
    const header = { epoch: 0, seq: peer.sentFrames++, full: false, confirmedDefinitions, base };
    this.#send(peer.id, encodeShortFrame(replica, state, header, Number.POSITIVE_INFINITY)?.slice() as Uint8Array);
    this.#sent = { base: replica.vv.clone(), feedPosition: state.feedPosition };
  }

  sendRows({ id }: Peer, peers: readonly Peer[]): void {
    const rows = peers.map(({ row }) => row);
    while (rows.length > 0) this.#send(id, writeTable({ senderHash: 0, receiverHash: 0, rows: rows.splice(0, 1000) }));
  }

  /** The node's region requests all that the node receives from elsewhere. One peer per other region requests its writes. */
  sendWants(peers: readonly Peer[]): void {
    const { node, region } = this.#node.replicator.membership.own;
    const relayed = this.all
      .filter((one) => one.row.region !== region && isSource(one, one))
      .map(({ row }) => row.node);
    const relays = new Map(this.all.toReversed().map((one) => [one.row.region, one]));
    for (const peer of peers) {
      const ofRemote = relays.get(peer.row.region) === peer ? [node] : [];
      const only = new Set(peer.row.region === region ? [node, ...relayed] : ofRemote);
      this.#send(peer.id, wire.writeWant({ version: ++this.#wants, hold: false, lazy: new Set(), only }));
    }
  }

  /** Processes a message of the node. */
  receive(link: number, bytes: Uint8Array): void {
    const peer = this.all[link - 1] as Peer;
    const r = new Reader(bytes);
    const kind = r.byte();
    if (kind === wire.HELLO) this.#greet(peer, r);
    else if (kind === wire.ACK) this.#mirrorAck(peer, bytes, r);
    else if (kind === wire.HEARTBEAT) this.#send(link, bytes);
    else if (kind === wire.WANT) peer.want = wire.readWant(r);
    else if (kind === wire.FRAME || kind === wire.COMMIT) this.#acknowledgeFrame(peer);
    else if (kind === wire.FRAGMENT) {
      const fragment = readFragment(r);
      if (fragment.index === 0) this.receive(link, fragment.bytes);
    } else if (kind === wire.TABLE) this.#send(link, writeTable(readTable(r)));
    // A mirrored question makes the node answer, and the mirrored answer then answers its own question.
    else if (kind === wire.INQUIRY && !this.#node.replicator.membership.size.isLarge) this.#send(link, bytes);
    else if (kind === wire.GOODBYE) throw new Error(wire.readGoodbye(r).message);
    else if (![wire.PROOF, wire.BEGIN, wire.CHUNK].includes(kind))
      throw new Error(`the script has no answer to a message of kind ${kind}`);
  }

  #greet({ id, identity, row }: Peer, r: Reader): void {
    const hello = readHello(r);
    const vv = hello.vv.filter(({ node }) => node !== hello.node);
    this.#send(id, writeHello({ ...hello, node: row.node, key: row.key, vv }));
    this.#send(id, writeProof({ signature: identity.sign(proofText(hello.challenge, hello.key, false)), row }));
  }

  #acknowledgeFrame(peer: Peer): void {
    const { actors } = this.store.replica;
    const { confirmedDefinitions: count } = peer;
    const ack = { receivedDefinitions: count, epoch: 0, nextSeq: ++peer.receivedFrames, vv: new VersionVector() };
    this.#send(peer.id, wire.writeAck(ack, actors, count));
  }

  /** Only the number of acknowledged frames differs. */
  #mirrorAck(peer: Peer, bytes: Uint8Array, r: Reader): void {
    readDefinitions(r);
    peer.confirmedDefinitions = r.uint();
    const w = new Writer();
    const start = bytes.subarray(0, bytes.length - r.left);
    const [epoch] = [r.uint(), r.uint()];
    w.uint(epoch);
    w.uint(peer.receivedFrames);
    this.#send(peer.id, Buffer.concat([start, w.finish(), r.rest()]));
  }
}

function isSource({ want }: Peer, { row }: Peer): boolean {
  return want?.hold === false && (want.only?.has(row.node) ?? !want.lazy.has(row.node));
}
