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
  /** The element that is edited, if it is only one. */
  readonly element?: string | undefined;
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
    const version = isConditional ? await conditionOf(db, edit, signal) : undefined;
    let now = await compare();
    const write = await edit.prepare();
    // Without a condition, nothing else would notice an expiry during the preparation.
    if (version === undefined) now = await compare();
    try {
      const versions = version === undefined ? undefined : { [key]: version };
      await cancellable(signal, () => commit(db, write, versions, signal));
      if (isConditional && version === undefined && !merges)
        announce('Saved. The key is too large for a condition, so it was only compared just before the write.');
      if (wasLasting && Number.isFinite(await db.ttl(key).catch(() => undefined)))
        announce(
          'Saved, but the key now has the default expiry of its prefix. To keep it for good, a token must be allowed to delete it.',
        );
      return;
    } catch (error) {
      if (!isRefusal(error, 'VERSION_CHANGED')) throw error;
      if (attempt === ATTEMPTS) throw new Conflict(now, wanted, /* isRestless */ true);
      await pause(attempt * PAUSE_MS);
    }
  }
}

/** A large key has no version, but each of its elements has one. That of any element tells whether the key exists. */
async function conditionOf(db: Database, edit: Edit, signal: AbortSignal): Promise<string | undefined> {
  const { key, merges, element = merges ? '' : undefined } = edit;
  const whole = await versionOf(db, key, { signal });
  return whole ?? (element === undefined ? undefined : versionOf(db, key, { signal, element }));
}

/** Undefined if there is too much to have one, or the node is too old to give that of an element. */
export function versionOf(db: Database, ...operands: Parameters<Database['version']>): Promise<string | undefined> {
  return db.version(...operands).catch((error: unknown) => {
    if (isRefusal(error, 'BAD_ARGUMENT') || isRefusal(error, 'UNSUPPORTED_VERSION')) return undefined;
    throw error;
  });
}

/**
 * The whole cluster checks the condition. A region that is cut off checks it alone, so that its people can go on.
 * Returns whether it did.
 * @param isCutOff whether the previous write has just found that out, so that this one need not wait
 */
export async function commit(
  db: Database,
  write: Write,
  versions: Record<string, string> | undefined,
  signal: AbortSignal,
  isCutOff = false,
): Promise<boolean> {
  try {
    await db.transaction(write, { if: versions, signal, timeout: DECISION_MS, local: isCutOff });
  } catch (error) {
    if (isCutOff || !isRefusal(error, 'NO_DECIDER')) throw error;
    return commit(db, write, versions, signal, /* isCutOff */ true);
  }
  if (isCutOff)
    announce('Saved, but checked only in this region, which cannot reach the others. A change there may replace it.');
  return isCutOff;
}

/** Whether a write was certainly not done, for this reason. */
export function isRefusal(error: unknown, code: MerganserError['code']): boolean {
  return error instanceof MerganserError && error.code === code && !error.mayBeDone;
}

/** Starts a write unless it was cancelled. If it is cancelled on its way, says that it may be done. */
export async function cancellable<T>(signal: AbortSignal, write: () => Promise<T>): Promise<T> {
  signal.throwIfAborted();
  const warn = (): void => announce('The change was on its way when you cancelled it, so it may be done.');
  signal.addEventListener('abort', warn);
  return write().finally(() => signal.removeEventListener('abort', warn));
}
