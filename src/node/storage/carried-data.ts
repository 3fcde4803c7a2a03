/**
 * A checkpoint of a closed store that no data folder keeps, on its way to the next incarnation in the same process. It
 * waits in a temporary file if there is room, because two stores may not fit into memory.
 */
import type { SpoolFile } from '../../store/replica/frames/spool.js';
import type { Replica } from '../../store/replica/replica.js';
import { JournalReader } from '../../sync/journal/journal-reader.js';
import { JournalWriter } from '../../sync/journal/journal-writer.js';
import { openSpoolFile } from '../memory/spools.js';
import { Turn } from '../../system/turn.js';

export class CarriedData {
  readonly #file: SpoolFile = openSpoolFile(undefined);
  /** For each message: its length in the file, or its bytes if the disk has refused them. */
  readonly #messages: (number | Uint8Array)[] = [];

  static async of(replica: Replica): Promise<CarriedData> {
    const data = new CarriedData();
    replica.finishMerging();
    const writer = new JournalWriter(replica);
    for (const turn = new Turn(); !writer.isComplete;) {
      const message = writer.next(0) as Uint8Array;
      if (message.length > 0) data.#messages.push(data.#file.append(message) ? message.length : message.slice());
      if (turn.isOver) await turn.next();
    }
    writer.close();
    return data;
  }

  /** Errors: DISK_FAILED. It can be repeated until `close`. */
  async readInto(replica: Replica, freeMemory: () => void): Promise<void> {
    const reader = new JournalReader(replica);
    const turn = new Turn();
    let position = 0;
    for (const message of this.#messages) {
      reader.read(typeof message === 'number' ? this.#file.read(position, message) : message);
      if (typeof message === 'number') position += message;
      freeMemory();
      if (turn.isOver) await turn.next();
    }
  }

  close(): void {
    this.#file.close();
    this.#messages.length = 0;
  }
}
