/** Known bugs of partitions. The simulator edits them into the sources, to prove that its checks find them. */
import type { Edit } from '../../scripts/simulated-program.js';
import type { World } from './world.js';

interface PartitionBreak {
  readonly bug: string;
  /** The check that must find it. */
  readonly check: string;
  /** Settings with which the test finds it in fewer seeds. */
  readonly plan?: Partial<World['plan']>;
  readonly edits: readonly Edit[];
}

const COPY = 'node/partitions/copy.ts';
const HELD = 'node/partitions/held-partition.ts';
const FOLDERS = 'node/partitions/copy-folders.ts';
const PARTITIONS = 'node/partitions/partitions.ts';

export const PARTITION_BREAKS: Readonly<Record<string, PartitionBreak>> = {
  'unconfirmed-drop': {
    bug: 'a copy is deleted although no other copy has confirmed its writes',
    check: 'lost',
    plan: { hasDisks: true, copies: 1, regions: ['eu'], diskMs: 1, networkMs: 1, hasLargePartition: false },
    edits: [[HELD, /await peers\.requestSave\(.*?\)/, 'true']],
  },
  'serve-unsupplied': {
    bug: 'a new copy serves before it has received the data',
    check: 'empty',
    edits: [[COPY, /if \(!this\.isComplete\) return .*/, 'if (!this.isComplete) return undefined;']],
  },
  'recreate-lost': {
    bug: 'a lost partition is created again without an operator',
    check: 'empty',
    edits: [
      [
        PARTITIONS,
        "if (reports.isOn('created')) return;",
        "if (reports.isOn('created')) return void this.resetLost();",
      ],
    ],
  },
  'unsynced-folder': {
    bug: 'the entry of a new copy in its parent folder is not synced',
    check: 'settles',
    edits: [[FOLDERS, ', this.#root, dirname(this.#root)]', ']']],
  },
  'found-alone': {
    bug: 'a node that reaches no seed creates empty partitions',
    check: 'empty',
    plan: { hasDisks: false },
    edits: [[PARTITIONS, 'mayFound(this)', 'true']],
  },
  'found-together': {
    bug: 'restarted nodes without data that reach only each other create empty partitions',
    check: 'empty',
    plan: { hasDisks: false },
    edits: [
      ['node/partitions/founding.ts', 'isBootstrapped ||', 'isBootstrapped || linkedMachines(founder).length > 0 ||'],
    ],
  },
  'unfenced-drop': {
    bug: 'a dropped copy still accepts writes',
    check: 'dropped',
    edits: [['node/assembly/node-exit.ts', /engine\.(fenceForExit|refuseReads)\(.*/g, ';']],
  },
  'keep-ended-copies': {
    bug: 'a copy that a crash has taken stays a member of its partition',
    check: 'settles',
    edits: [[PARTITIONS, 'copy.evictEndedCopies();', '']],
  },
};
