/**
 * Removes erased data from the sessions of HTTP requests with an `Idempotency-Key`, which last an hour. Such a session
 * has the document that a take has returned, or a copy of the reply beside the request's id (rest/request-id.ts). The
 * session stays, so a retry is still not executed.
 */
import type { Steps } from '../../base/steps.js';
import { hasDotsBeyond } from '../../crdt/merge/chain.js';
import { register } from '../../crdt/register/register.js';
import { accessOf } from '../../store/api/store.js';
import type { Engine } from '../../store/engine.js';
import { hashesOfPrefixes, seenByDeletions } from '../../store/features/erasure/deleted-prefixes.js';
import { hashOfReply } from '../../store/features/ids/duplicates/once.js';
import { isErasedReply } from '../../store/features/ids/duplicates/record-kinds.js';
import { keyOfSession, SESSION_PREFIX } from '../../store/features/ids/sessions/stored-session.js';

const PAGE_NAMES = 1000;

export function* eraseRepliesInSessions(store: Engine): Steps<void> {
  let names: string[] = [];
  do {
    names = yield* store.reservedNamesInSteps(`${SESSION_PREFIX}http/`, names.at(-1) ?? '', PAGE_NAMES);
    for (const name of names) {
      yield;
      store.withoutMemoryCheck(() => eraseReply(store, name.slice(SESSION_PREFIX.length)));
    }
  } while (names.length === PAGE_NAMES);
}

function eraseReply(store: Engine, session: string): void {
  const versions = store.ids.recordOf(session).versions();
  const results = versions.flatMap((version) => version.results ?? []);
  if (results.length === 0) return;
  const { cells, slots } = store.replica;
  const isErased = (prefix: string | undefined): boolean =>
    prefix === undefined
      ? isErasedReply(store.ids.once.resultOf(hashOfReply(session)))
      : seenByDeletions(accessOf(store), hashesOfPrefixes(prefix)).some(
          (seen) => !hasDotsBeyond(slots, cells.head(cells.findKey(register.tag, keyOfSession(session))), seen),
        );
  if (!results.every(([, , prefix]) => isErased(prefix))) return;
  store.reservedRegister(SESSION_PREFIX + session).set({ ...versions.find((one) => one.results), results: [] });
  for (const [, kept] of results)
    for (const name of 'names' in kept ? kept.names : []) store.reservedRegister(name).delete();
}
