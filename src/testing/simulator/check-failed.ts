/** The error for a failed check of the simulator. Any other exception counts as a crash of the code under test. */
import { assert } from '../../base/assert.js';

export class CheckFailed extends Error {
  override readonly name = 'CheckFailed';
  /** The name of the check, taken from the prefix of the message: "P1" for `P1: …`. */
  readonly check: string;

  constructor(message: string) {
    super(message);
    const named = /^(\S+): /.exec(message);
    assert(named !== null, `a check has no name: ${message}`);
    this.check = named[1] as string;
  }
}
