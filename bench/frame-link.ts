/** One direction of a link with the real codec, whose steps (encode, decode, merge) can be measured separately. */
import { Reader } from '../src/base/bytes.js';
import { Slots } from '../src/crdt/memory/slots.js';
import { VersionVector } from '../src/crdt/version-vector.js';
import type { DecodedFrame } from '../src/store/frames/decoded-frame.js';
import type { Engine } from '../src/store/engine.js';
import { CellBitSet } from '../src/sync/wire/cell-bit-set.js';
import { CellNumbers } from '../src/sync/wire/cell-numbers.js';
import { decodeCells, encodeShortFrame, readFrameStart, readFrameVectors } from '../src/sync/wire/frame.js';
import { ActorNumbers } from '../src/sync/wire/actor-numbers.js';

export class FrameLink {
  readonly #from: Engine;
  readonly #into: Engine;
  readonly #sender = { definedCells: new CellBitSet(), lastTop: new VersionVector(), feedPosition: 0 };
  readonly #receiver: { actors: ActorNumbers; cells: CellNumbers; top: VersionVector };
  readonly #staging: Slots;
  /** The version vector of the other side. */
  #base = new VersionVector();
  #seq = 0;

  constructor(from: Engine, into: Engine) {
    this.#from = from;
    this.#into = into;
    this.#receiver = { actors: new ActorNumbers(into.replica), cells: new CellNumbers(), top: new VersionVector() };
    this.#staging = new Slots(into.replica.actors);
  }

  /** Encodes all changes since the previous frame. Every frame must be merged. */
  encode(): Uint8Array {
    const { replica } = this.#from;
    const header = { epoch: 1, seq: this.#seq++, full: false, confirmedDefinitions: 0, base: this.#base };
    const bytes = encodeShortFrame(replica, this.#sender, header, Number.POSITIVE_INFINITY)?.slice() as Uint8Array;
    this.#base = replica.vv.clone();
    return bytes;
  }

  decode(bytes: Uint8Array): DecodedFrame {
    const { replica } = this.#into;
    const r = new Reader(bytes);
    r.byte();
    readFrameStart(r, this.#receiver.actors);
    const vectors = readFrameVectors(replica, this.#receiver, r, false);
    this.#receiver.top = vectors.top;
    const staged = decodeCells(replica, this.#receiver, r, vectors, false, this.#staging);
    if (staged === undefined) throw new Error('a frame names cells that it does not define');
    return staged;
  }

  merge(staged: DecodedFrame): void {
    this.#into.replica.apply([staged]);
  }
}
