/**
 * The steps of a history, as sentences. Clients write to one key. `ann` begins at the node `us`, and `bob` at the last node.
 * The nodes exchange nothing until they meet.
 *
 *   ann sets ringing            also `updates to answered`, `increments`, `mutes`, `deletes`, `renews`, `shortens`, `persists`
 *     … for an hour             a ttl; also `for seconds`. `renews` sets an hour, and `shortens` seconds
 *     … with an id              the same sentence has the same id: a retry by the same client, or a redelivery to another
 *     …, resent to eu           the answer is lost, and the SDK fails over and sends the write again
 *     …, unanswered             the answer is lost too, and the write is resent together with the next one
 *   ann fails over to eu
 *   ann writes another key
 *   ann closes
 *   us meets eu                 the two synchronise, and are separated again
 *   us hears eu                 behind slow links: the writes of `eu` arrive, but not those in the other direction
 *   seconds pass                every ttl of seconds ends
 *
 * The value `the time` differs in each attempt. Only the document `held` has the field `music`, which `mutes` removes.
 */

export type Verb = 'sets' | 'updates' | 'increments' | 'mutes' | 'deletes' | 'renews' | 'shortens' | 'persists';
export type Ttl = 'an hour' | 'seconds' | 'never';

export interface Write {
  readonly kind: 'write';
  readonly client: string;
  readonly verb: Verb;
  readonly value: string | undefined;
  /** The expiry that it gives the key. */
  readonly ttl: Ttl | undefined;
  readonly id: string | undefined;
  readonly resentTo: string | undefined;
  readonly isUnanswered: boolean;
}

export type Step =
  | Write
  | { readonly kind: 'failover'; readonly client: string; readonly to: string }
  | { readonly kind: 'other key'; readonly client: string }
  | { readonly kind: 'close'; readonly client: string }
  | { readonly kind: 'meeting'; readonly a: string; readonly b: string; readonly isMutual: boolean }
  | { readonly kind: 'wait' };

export interface Setting {
  /** A row is a document whose fields share one cell. A member of a presence has a lease instead of a ttl. */
  readonly type: 'register' | 'document' | 'row' | 'member';
  readonly nodes: readonly string[];
  /** Whether the links stay up and only delay everything. Otherwise the nodes are in a network partition. */
  readonly isLinked?: boolean;
  /** Whether the nodes drop their tombstones at once, as they do in a long outage. */
  readonly dropsTombstones?: boolean;
  /** A node that takes no part in the last meeting. */
  readonly lostNode?: string;
}

/** The meetings of a history, and the repairs at its end, take less time than a ttl of seconds. */
export const MS_OF: Record<Ttl, number> = { seconds: 30_000, 'an hour': 3_600_000, never: Infinity };
/** The time that passes after each step, and in addition during a meeting or a wait. */
export const PAUSE_MS = { step: 10, meeting: 400, wait: MS_OF.seconds + 6000 };
/** The clock of the first node is ahead, so that a stale version there wins unless it is removed. */
export const SKEW_MS = 900;

const WRITE =
  /^(\w+) ((sets|updates|increments|mutes|deletes|renews|shortens|persists)(?: to)?(?: (the time|(?!for|with)\w+))?(?: for (an hour|seconds))?)( with an id)?(?:, resent to (\w+)|(, unanswered))?$/;
const TTL_OF: Partial<Record<Verb, Ttl>> = { sets: 'never', renews: 'an hour', shortens: 'seconds', persists: 'never' };
const parsed = new Map<string, Step>();

export function stepOf(text: string): Step {
  if (!parsed.has(text)) parsed.set(text, parse(text));
  return parsed.get(text)!;
}

function parse(text: string): Step {
  const [first = '', second, ...rest] = text.split(' ');
  if (text === 'seconds pass') return { kind: 'wait' };
  if (second === 'writes') return { kind: 'other key', client: first };
  if (second === 'closes') return { kind: 'close', client: first };
  if (second === 'fails') return { kind: 'failover', client: first, to: rest.at(-1)! };
  if (second === 'meets' || second === 'hears')
    return { kind: 'meeting', a: first, b: rest[0]!, isMutual: second === 'meets' };
  const [, client, what, word, value, ttl, hasId, resentTo, unanswered] = WRITE.exec(text) ?? [];
  if (client === undefined) throw new Error(`"${text}" is no step`);
  const verb = word as Verb;
  return {
    kind: 'write',
    client,
    verb,
    value,
    ttl: (ttl as Ttl) ?? TTL_OF[verb],
    id: hasId && what,
    resentTo,
    isUnanswered: unanswered !== undefined,
  };
}

export function firstNodeOf(client: string, { nodes }: Setting): string {
  return client === 'ann' ? nodes[0]! : nodes.at(-1)!;
}

/** The fields that a write assigns. A register counts as a document with the field `state`. */
export function fieldsOf({ verb, value }: Write, { type }: Setting, attempt: number): Record<string, string> {
  if (value === undefined) return {};
  const state = value === 'the time' ? `time ${attempt}` : value;
  if (type === 'register' || type === 'member' || verb === 'updates') return { state };
  return { state, queue: 'sales', ...(value === 'held' && { music: 'on' }) };
}
