/**
 * One pass over spooled chunks (store/replica/frames/spool.ts). It validates their cells, and lists the states in the staging
 * area without keeping them. Unlike wire/cell-decoder.ts, it can pass over cells for which there is no room yet.
 */
import { Reader } from '../../base/bytes.js';
import { MerganserError } from '../../base/error.js';
import type { Crdt } from '../../crdt/crdt.js';
import { map } from '../../crdt/containers/map.js';
import { Slots } from '../../crdt/memory/slots.js';
import { isContainerCell, mayBeChildOf } from '../../crdt/nesting.js';
import { typeOfTag } from '../../crdt/registry.js';
import { NO_CELL } from '../../store/replica/cells/cells.js';
import type { Spool, SpooledChunk } from '../../store/replica/frames/spool.js';
import type { StagingArea } from '../../store/replica/frames/staging-area.js';
import type { Replica } from '../../store/replica/replica.js';
import { CellBitSet } from '../wire/cell-bit-set.js';
import { definesRow, numberAfter, readState, readType, skipKey } from '../wire/cell-decoder.js';
import { BARE, DEFINED } from '../wire/cell-encoder.js';
import { CellNumbers } from '../wire/cell-numbers.js';
import type { Survey } from './survey.js';
import { widthOf } from '../../crdt/row/stored-row.js';

/** Which cells a pass lists. Except for 'existing', it creates those that are missing. */
export type ScannedCells = 'all' | 'existing' | 'missing';

export class SpoolScan {
  readonly #replica: Replica;
  readonly #area: StagingArea;
  readonly #wanted: ScannedCells;
  /** Is told about the cells that stay missing. */
  readonly #survey: Survey | undefined;
  readonly #scratch: Slots;
  readonly #created = new CellBitSet();
  /** The sender's numbers on the link of the present chunk. */
  #numbers = new CellNumbers();
  /** Receives the definitions. A missing cell is noted as −(2 × tag), less 1 for a container. */
  #defined = this.#numbers;

  constructor(replica: Replica, area: StagingArea, wanted: ScannedCells, survey?: Survey) {
    this.#replica = replica;
    this.#area = area;
    this.#wanted = wanted;
    this.#survey = survey;
    this.#scratch = new Slots(replica.actors);
  }

  /** Errors: MALFORMED_MESSAGE, UNKNOWN_TYPE, TOO_MANY_KEYS, DISK_FAILED. */
  read(spool: Spool, chunk: SpooledChunk, numbers: CellNumbers): void {
    if (numbers !== this.#numbers) this.#defined = this.#wanted === 'existing' ? new CellNumbers() : numbers;
    this.#numbers = numbers;
    const r = new Reader(spool.bytesOf(chunk));
    const context = { ...chunk.context, known: this.#replica.vv };
    for (let remote = 0; !r.done;) {
      this.#replica.cells.records.packIfDue();
      const code = r.uint();
      remote = numberAfter(remote, code);
      const isDefined = (code & DEFINED) !== 0;
      const isRow = isDefined ? definesRow(r) : this.#typeOf(this.#cellOf(remote)) === map;
      if (isDefined) this.#defined.set(remote, this.#readDefinition(r));
      const cell = this.#cellOf(remote);
      const isBare = (code & BARE) !== 0;
      if (isBare !== (this.#isContainer(cell) && !isRow)) throw misplaced();
      if (isBare) continue;
      const type = this.#typeOf(cell);
      const start = r.position;
      const head = readState(type, this.#scratch, r, context);
      if (cell < NO_CELL) {
        if (this.#survey && isRow && isDefined) this.#survey.addedFields += widthOf(this.#scratch, head);
        const isRepeated = !isDefined && type.divide === undefined;
        if (this.#survey && !isRepeated) this.#survey.stateBytes += this.#survey.sizeOf(type, this.#scratch, head);
      } else if (this.#wanted !== 'missing' || this.#created.has(cell))
        this.#area.addSpooled(cell, chunk.position + start, r.position - start);
      type.free(this.#scratch, head);
    }
  }

  #readDefinition(r: Reader): number {
    const replica = this.#replica;
    const type = readType(r);
    const remoteParent = Math.max(NO_CELL, r.uint() - 1);
    const isKey = remoteParent === NO_CELL;
    const start = skipKey(r, isKey);
    const parent = isKey ? NO_CELL : this.#cellOf(remoteParent);
    const parentType = isKey ? undefined : this.#typeOf(parent);
    if (!mayBeChildOf(type, parentType) || !(isKey || this.#isContainer(parent))) throw misplaced();
    const cell = parent < NO_CELL ? NO_CELL : this.#find(type, r.source.subarray(start, r.position), parent);
    if (cell === NO_CELL) {
      this.#survey?.noteMissingCell(isKey, r.position - start);
      if (parent > NO_CELL) this.#survey?.renewed.add(replica.keyCellOf(parent));
      return -2 * type.tag - (isContainerCell(type, parentType) ? 1 : 0);
    }
    if (!this.#area.refersTo(cell)) this.#created.add(cell);
    this.#area.pin(cell);
    return cell;
  }

  #find({ tag }: Crdt, name: Uint8Array, parent: number): number {
    const { cells } = this.#replica;
    const length = cells.encodePart(name, 0, name.length, parent);
    return this.#wanted === 'existing'
      ? cells.find(tag, length, parent)
      : this.#replica.findOrCreate(tag, length, parent);
  }

  #cellOf(remote: number): number {
    const cell = this.#defined.get(remote) || this.#numbers.get(remote);
    if (cell === NO_CELL) throw new MerganserError('MALFORMED_MESSAGE', 'a transfer uses a cell before it defines it');
    return cell;
  }

  #typeOf(cell: number): Crdt {
    return cell > NO_CELL ? this.#replica.type(cell) : (typeOfTag(-cell >>> 1) as Crdt);
  }

  #isContainer(cell: number): boolean {
    return cell > NO_CELL ? this.#replica.isContainer(cell) : -cell % 2 === 1;
  }
}

function misplaced(): MerganserError {
  return new MerganserError('MALFORMED_MESSAGE', 'a cell of a transfer is not allowed in its place');
}
