/**
 * A list of the cell *definitions* in one received message. A definition gives the type and the name of a cell, so that
 * later messages need only its number (cell-encoder.ts). The decoder collects the definitions here, and creates the
 * cells only when the whole message has proved valid. All cell numbers are the sender's, and `i` is a position in the
 * list.
 *
 * Example: "cell 8 is the element `blue` of the set in cell 7" is stored as five integers: 8, the tag of sets, 7, and
 * the start and end of `blue` in the message.
 *
 * Cost: 20 bytes per definition, in an array that all messages reuse. Allocating memory for each of a million
 * definitions would keep the garbage collector busy.
 */

/** Positions in the record of a definition. */
const NUMBER = 0;
const TAG = 1;
const PARENT = 2;
const KEY_START = 3;
const KEY_END = 4;
const FIELDS = 5;

/** Number of definitions that fit into the shared array. A message with more gets a larger array of its own. */
const SHARED_CAPACITY = 4096;
const RECORDS = new Int32Array(SHARED_CAPACITY * FIELDS);

/** Only one object of this class can be in use at a time, because all of them share RECORDS. */
export class CellDefinitions {
  count = 0;
  #records = RECORDS;

  /**
   * @param tag the cell's data type
   * @param parent the number of its container; 0 for a top-level key
   * @param keyStart where the cell's key begins in the message
   */
  add(number: number, tag: number, parent: number, keyStart: number, keyEnd: number): void {
    const at = this.count++ * FIELDS;
    if (at === this.#records.length) {
      const wider = new Int32Array(2 * at);
      wider.set(this.#records);
      this.#records = wider;
    }
    this.#records[at + NUMBER] = number;
    this.#records[at + TAG] = tag;
    this.#records[at + PARENT] = parent;
    this.#records[at + KEY_START] = keyStart;
    this.#records[at + KEY_END] = keyEnd;
  }

  number(i: number): number {
    return this.#records[i * FIELDS + NUMBER] as number;
  }

  tag(i: number): number {
    return this.#records[i * FIELDS + TAG] as number;
  }

  parent(i: number): number {
    return this.#records[i * FIELDS + PARENT] as number;
  }

  keyStart(i: number): number {
    return this.#records[i * FIELDS + KEY_START] as number;
  }

  keyEnd(i: number): number {
    return this.#records[i * FIELDS + KEY_END] as number;
  }
}
