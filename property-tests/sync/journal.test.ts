/** Journals of a replica that is written, merged into and cleaned up meanwhile, cut off anywhere and read again. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { VersionVector } from '../../src/crdt/version-vector.js';
import { Engine } from '../../src/store/engine.js';
import { JournalReader } from '../../src/sync/journal/journal-reader.js';
import { JournalWriter } from '../../src/sync/journal/journal-writer.js';
import { BEGIN, CHUNK } from '../../src/sync/wire/message.js';
import { Random } from '../../src/testing/random.js';
import { operate, replicate, translate } from '../store/exchange.js';
import { extent, runs, SOAK } from '../runs.js';

const clock = (): number => 1_700_000_000_000;

/** The content of one journal file, and the digest of the replica after each complete frame. */
interface File {
  readonly messages: Uint8Array[];
  readonly digests: Map<number, string>;
}

class World {
  readonly #random: Random;
  readonly #peer = new Engine({ node: 'peer', incarnation: 1, clock });
  readonly #files: File[] = [];
  #store = new Engine({ node: 'own', incarnation: 1, clock });
  #writer = this.#open();
  #restarts = 0;
  /** The digest of the replica when the writer last encoded messages. It may return some of them later. */
  #encodedDigest = '';
  /** Incarnations that began with another state than the journal had. */
  readonly wrong: string[] = [];

  constructor(random: Random) {
    this.#random = random;
  }

  step(): void {
    const random = this.#random;
    const choice = random.below(100);
    if (choice < 45) operate(this.#store, random);
    else if (choice < 55) operate(this.#peer, random);
    else if (choice < 62) replicate(this.#peer, this.#store);
    else if (choice < 66) replicate(this.#store, this.#peer);
    else if (choice < 72) this.#dropRemoved();
    else if (choice < 98) this.#write();
    else this.#restart();
  }

  #open(base?: VersionVector): JournalWriter {
    this.#files.push({ messages: [], digests: new Map([[0, this.#store.digest()]]) });
    return new JournalWriter(this.#store.replica, { ...(base && { base }), sliceCells: 3, chunkBytes: 40 });
  }

  #write(): boolean {
    const { messages, digests } = this.#files.at(-1) as File;
    const wasQueued = this.#writer.hasQueuedMessages;
    const message = this.#writer.next(0);
    const hasEndedFrame = !wasQueued && (this.#writer.hasQueuedMessages || !this.#writer.isBusy);
    if (hasEndedFrame && message !== undefined) this.#encodedDigest = this.#store.digest();
    if (message === undefined) return false;
    if (message.length === 0) return true;
    messages.push(message);
    if (message[0] !== BEGIN && message[0] !== CHUNK) digests.set(messages.length, this.#encodedDigest);
    return true;
  }

  /** Drops removals that the journal and the peer have. */
  #dropRemoved(): void {
    while (this.#write());
    const { replica } = this.#store;
    const peer = translate(this.#peer.replica.vv, this.#peer, this.#store);
    const seen = new VersionVector(replica.vv.dots.map((n, actor) => Math.min(n, peer.get(actor))));
    replica.ghosts.collect(seen, seen);
  }

  /** The process ends; the last file lacks its last messages. */
  #restart(): void {
    const last = this.#files.at(-1) as File;
    const kept = this.#random.below(last.messages.length + 1);
    last.messages.length = kept;
    this.#writer.close();
    const incarnation = ++this.#restarts + 1;
    this.#store = new Engine({ node: 'own', incarnation, clock });
    for (const { messages } of this.#files) {
      const reader = new JournalReader(this.#store.replica);
      for (const message of messages) reader.read(message);
      reader.close();
      this.#store.replica.finishMerging();
    }
    const complete = Math.max(...[...last.digests.keys()].filter((length) => length <= kept));
    if (this.#store.digest() !== last.digests.get(complete)) this.wrong.push(`incarnation ${incarnation}`);
    // An incomplete checkpoint is ignored, so the next file begins with one.
    const isEmpty = this.#files.length === 1 && complete === 0;
    if (isEmpty) this.#files.pop();
    this.#writer = this.#open(isEmpty ? undefined : this.#store.replica.vv);
  }
}

test('a journal brings back the state after its last complete frame', { timeout: 300_000 * SOAK }, async () => {
  await fc.assert(
    fc.property(fc.integer(), (seed) => {
      const world = new World(Random.seeded(seed));
      for (let i = 0; i < 300; i++) world.step();
      expect(world.wrong).toEqual([]);
    }),
    runs(extent(6, 100)),
  );
});
