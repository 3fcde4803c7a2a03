/**
 * The one way in which the console changes a key. It reads the key's version, compares the edited part with what the
 * person saw, and writes on the condition of that version. So a change of another part only causes a further attempt.
 */
import { type Database, MerganserError, type Transaction } from '../../client/index.js';
import { pause } from '../../client/pause.js';
import { isSame } from '../../client/same.js';
import { announce } from '../ui/notice.js';

export type Write = (tx: Transaction) => void;

export interface Edit {
  readonly key: string;
  /** The edited part, as the person saw it. Undefined if the edit creates it. */
  readonly seen: unknown;
  /** Reads that part again; undefined if it does not exist. */
  readonly read: () => Promise<unknown>;
  /** What the part becomes, to show in a conflict. Undefined if it is removed. */
  readonly wanted?: unknown;
  /** Reads what the write must keep, such as an expiry. */
  readonly prepare: () => Promise<Write> | Write;
  /** Set if the write merges with all others, as an increment does. It only needs its key to exist. */
  readonly merges?: boolean;
  /** Set if the write may give the key a default expiry that the token cannot prevent. */
  readonly mayGainExpiry?: boolean;
}

/** Somebody else has changed the edited part. */
export class Conflict extends Error {
  readonly theirs: unknown;
  readonly mine: unknown;
  /** Whether the key changes so often that no condition holds. The person may then save without one. */
  readonly isRestless: boolean;

  constructor(theirs: unknown, mine: unknown, isRestless: boolean) {
    super(
      isRestless
        ? 'This keeps changing, so nothing was saved. If you go on, your version replaces whatever is stored then.'
        : 'This was changed meanwhile, so nothing was saved. If you go on, your version replaces the stored one.',
    );
    [this.theirs, this.mine, this.isRestless] = [theirs, mine, isRestless];
  }
}

/** Longer than a node waits for a decision, so that the node itself tells the outcome. */
const DECISION_MS = 30_000;
const ATTEMPTS = 5;
/** Lets the change that has refused an attempt reach this node. */
const PAUSE_MS = 100;

/**
 * Errors: `Conflict`; those of the write; the reason of `signal`.
 * @param shown the conflict that the person has seen, and saves in spite of
 */
export async function save(db: Database, edit: Edit, signal: AbortSignal, shown?: Conflict): Promise<void> {
  const { key, seen, wanted, merges = false } = edit;
  const isRepeated = shown !== undefined && isSame(shown.mine, wanted);
  const isForced = isRepeated && shown.isRestless;
  const compare = async (): Promise<unknown> => {
    const now = await edit.read();
    if (now === undefined && seen !== undefined) throw new Error('this has expired or was deleted meanwhile');
    if (now !== undefined && seen === undefined) throw new Error(`"${key}" exists already; choose another name`);
    const isKnown = isSame(now, seen) || (shown !== undefined && isSame(now, shown.theirs));
    if (!isKnown && !isForced) throw new Conflict(now, wanted, isRepeated);
    return now;
  };
  const wasLasting = edit.mayGainExpiry === true && (await db.ttl(key, { signal })) === Infinity;
  for (let attempt = 1; ; attempt++) {
    const isConditional = !isForced && !(merges && attempt > 1);
    const version = isConditional ? await versionOf(db, key, signal) : undefined;
    let now = await compare();
    const write = await edit.prepare();
    // Without a condition, nothing else would notice an expiry during the preparation.
    if (version === undefined) now = await compare();
    try {
      await cancellable(signal, () =>
        commit(db, write, version === undefined ? undefined : { [key]: version }, signal),
      );
      if (isConditional && version === undefined && !merges)
        announce('Saved. The key is too large for a condition, so it was only compared just before the write.');
      if (wasLasting && Number.isFinite(await db.ttl(key).catch(() => undefined)))
        announce(
          'Saved, but the key now has the default expiry of its prefix. To keep it for good, a token must be allowed to delete it.',
        );
      return;
    } catch (error) {
      if (!(error instanceof MerganserError) || error.code !== 'VERSION_CHANGED' || error.mayBeDone) throw error;
      if (attempt === ATTEMPTS) throw new Conflict(now, wanted, /* isRestless */ true);
      await pause(attempt * PAUSE_MS);
    }
  }
}

/** Undefined if the key is too large to have one. */
export function versionOf(db: Database, key: string, signal?: AbortSignal): Promise<string | undefined> {
  return db.version(key, { signal }).catch((error: unknown) => {
    if (error instanceof MerganserError && error.code === 'BAD_ARGUMENT') return undefined;
    throw error;
  });
}

/** The whole cluster checks the condition. A region that is cut off checks it alone, so that its people can go on. */
async function commit(
  db: Database,
  write: Write,
  versions: Record<string, string> | undefined,
  signal: AbortSignal,
): Promise<void> {
  const options = { if: versions, signal, timeout: DECISION_MS };
  try {
    await db.transaction(write, options);
  } catch (error) {
    if (!(error instanceof MerganserError) || error.code !== 'NO_DECIDER' || error.mayBeDone) throw error;
    await db.transaction(write, { ...options, local: true });
    announce('Saved, but checked only in this region, which cannot reach the others. A change there may replace it.');
  }
}

/** Starts a write unless it was cancelled. If it is cancelled on its way, says that it may be done. */
export async function cancellable<T>(signal: AbortSignal, write: () => Promise<T>): Promise<T> {
  signal.throwIfAborted();
  const warn = (): void => announce('The change was on its way when you cancelled it, so it may be done.');
  signal.addEventListener('abort', warn);
  return write().finally(() => signal.removeEventListener('abort', warn));
}
