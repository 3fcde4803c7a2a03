/**
 * Known bugs of data types, which the simulator reintroduces to prove that its checks find them. These bugs show only
 * between nodes or through a *handle*, the API object of a key. Bugs of merging are in breaks.ts.
 *
 * In an entry, `introduce` patches a process, `bias` selects the kind of simulated cluster that exposes the bug, and
 * `from` is the first seed to try.
 */
import { NO_SLOT } from '../../crdt/memory/slots.js';
import { EXPIRED } from '../../store/replica/cells/cells.js';
import type { Break } from './break.js';
import type { Process } from './process.js';

/**
 * The bias for bugs of bounded counters. A node may change such a counter only within its quota of *rights*. 400 steps
 * are enough for rights to be distributed, lost in a crash, taken over and used up.
 */
const BOUNDED = { types: ['bounded'], shape: 'mesh', nodes: 3, steps: 400, without: ['delete'] } as const;

/** Returns an `introduce` function that wraps `store.log` or `store.map`, so that `change` patches each new handle. */
function changingHandles<Type extends 'log' | 'map'>(
  type: Type,
  change: (handle: ReturnType<Process['store'][Type]>, process: Process) => void,
): (process: Process) => void {
  return (process) => {
    const { store } = process;
    const open = store[type].bind(store) as (...args: unknown[]) => ReturnType<Process['store'][Type]>;
    Object.assign(store, {
      [type](...args: unknown[]) {
        const handle = open(...args);
        change(handle, process);
        return handle;
      },
    });
  };
}

export const TYPE_BREAKS: Readonly<Record<string, Break>> = {
  'spend-unpublished': {
    bug: 'a node spends rights of a bounded counter before another node knows the new limit, and spends them again after a crash',
    bias: { ...BOUNDED, faults: ['crash'], writePercent: 70, faultPercent: 3 },
    from: 108,
    introduce: ({ store: { replica } }) => {
      // Pretend that every local write has already reached another node.
      replica.cluster.ensureBackedUp = () => true;
    },
  },
  'always-bootstrap': {
    bug: 'a node that knows no other node considers itself the first of its cluster, also after a restart',
    bias: { ...BOUNDED, faults: ['crash', 'slow link'], writePercent: 70, faultPercent: 3 },
    from: 7,
    introduce: (process) => {
      process.isFirst = () => true;
    },
  },
  'cursor-by-time': {
    bug: 'the cursor of a log is the time of the newest entry, so entries that arrive late are skipped',
    bias: { types: ['log'], faults: ['slow link', 'cut'], shape: 'mesh', isBusy: true },
    from: 3,
    introduce: changingHandles('log', (log) => {
      log.since = (cursor) => {
        const all = log.last(1000);
        const entries = all.filter(({ at }) => at > Number(cursor ?? -Infinity));
        return { entries, missed: false, cursor: `${all.at(-1)?.at ?? cursor ?? -Infinity}` };
      };
    }),
  },
  'cursor-by-process': {
    bug: 'the cursor of a log counts the entries that one process returned, so another process returns all of them again',
    bias: { types: ['log'], faults: ['slow link', 'cut'], shape: 'mesh', isBusy: true },
    from: 3,
    introduce: changingHandles('log', (log, { title }) => {
      const since = log.since.bind(log);
      log.since = (cursor) => {
        // Prefix each cursor with the name of the process, and ignore the cursors of other processes.
        const [issuer, realCursor] = cursor?.split(' of ') ?? [];
        const page = since(issuer === title ? realCursor : undefined);
        return { ...page, cursor: `${title} of ${page.cursor}` };
      };
    }),
  },
  'expire-locally': {
    bug: 'each replica drops expired values by itself: replicas with equal version vectors then have different data',
    bias: { types: ['register'], faults: ['cut', 'slow link'], shape: 'mesh', isBusy: true },
    introduce({ store }) {
      const run = store.runBackgroundWork.bind(store);
      store.runBackgroundWork = (now) => {
        run(now);
        const { cells } = store.replica;
        cells.forEach((cell) => {
          // Erase the state directly, instead of making a removal that would be replicated.
          if ((cells.flags(cell) & EXPIRED) !== 0) cells.setHead(cell, NO_SLOT);
        });
      };
    },
  },
  'never-hide-expired': {
    bug: 'an expired key is shown until it is removed: while a member is away, that is for ever',
    bias: { types: ['register'], faults: ['cut', 'slow link'], shape: 'mesh', isBusy: true },
    introduce({ store: { replica } }) {
      replica.expiryIndex.expireIfDue = () => false;
    },
  },
  'remove-visible-type-only': {
    bug: 'removing a map field that exists as several types removes only the visible one, and the next one appears',
    bias: { types: ['map'], faults: ['cut', 'slow link'], shape: 'mesh', isBusy: true },
    from: 2,
    introduce: changingHandles('map', (map) => {
      const remove = map.delete.bind(map);
      map.delete = (field) => {
        const type = map.type(field);
        if (type === 'set') for (const element of map.get(field) as string[]) map.remove(field, element);
        else if (type === 'flag') map.disable(field);
        else remove(field);
      };
    }),
  },
};
