/**
 * The chaos workload for docs, the shared texts of Yjs. Clients of all regions edit some docs concurrently, each in a
 * local copy that it updates from time to time. Each client also has a private doc, which it sometimes deletes.
 *
 * Each doc has a text (`body`) and a map of numbers (`fields`). The text consists of unique *tokens*, such as `<r1w2
 * 17>`: a client's name and a serial number. A client inserts a token between two others, and deletes only its own
 * tokens. Each field belongs to one client as well. So the final tokens and fields do not depend on timing.
 *
 * The chaos run calls `write` repeatedly, and at the end `judge` for each region. It checks that every expected token
 * exists exactly once, nothing else exists, fields have their last value, and all regions show the same order.
 */
import { isDeepStrictEqual } from 'node:util';
import * as Y from 'yjs';
import type { Database } from '../../src/client/database.js';
import type { Random } from '../../src/testing/random.js';
import type { WorkloadClient, Workload } from './workload.js';

/** Number of docs that all clients edit. */
const SHARED_DOCS = 3;
/** The kinds of edits. Each is repeated according to its weight in a random pick. */
const EDITS = [
  ...Array<'set a field'>(5).fill('set a field'),
  ...Array<'delete a token'>(3).fill('delete a token'),
  ...Array<'insert a token'>(12).fill('insert a token'),
];
const FIELDS_PER_CLIENT = 4;
const TOKEN = /<[^<>]*>/g;

/** The expected content. */
interface Content {
  readonly tokens: Set<string>;
  readonly fields: Map<string, number>;
}

/** The content that a region shows. An empty text or an empty map is absent. */
interface Shown {
  readonly body?: string;
  readonly fields?: Readonly<Record<string, number>>;
}

export class Docs implements Workload {
  readonly #expected = new Map<string, Content>();
  /** The clients' local copies of the docs, by "<client name> <key>". */
  readonly #copies = new Map<string, Y.Doc>();
  /** Node → key → the content that `judge` has read there. Each later node is compared with these contents. */
  readonly #shown = new Map<string, ReadonlyMap<string, Shown>>();
  readonly #readErrors: string[] = [];
  #serial = 0;

  /** Sends one random write without awaiting it. `track` checks that it succeeds. `chance` takes a percentage. */
  write(client: WorkloadClient): void {
    const { name, db, random, track } = client;
    const isPrivate = random.chance(30);
    const key = isPrivate ? `doc/${name}` : `doc/${random.below(SHARED_DOCS)}`;
    if (isPrivate && random.chance(8)) {
      this.#expected.set(key, { tokens: new Set(), fields: new Map() });
      this.#copies.delete(`${name} ${key}`);
      track(`delete of ${key}`, db.doc(key).delete());
      return;
    }
    const copy = this.#copyOf(name, key, random);
    // Only copies of shared docs catch up. For a private doc, the answer could contain content from before a deletion,
    // and edits of that content would be lost.
    if (!isPrivate && random.chance(30)) void this.#catchUp(db, key, copy);
    const update = updateOf(copy, () => this.#edit(copy, this.#expectedOf(key), client));
    if (update !== undefined) track(key, db.doc(key).apply(update));
  }

  /** Reads all docs through `db`. Returns one line per problem. */
  async judge(db: Database): Promise<string[]> {
    const shown = new Map<string, Shown>();
    const wrong: string[] = [];
    for (const [key, content] of this.#expected) {
      const actual = await db.doc(key).json<Shown>();
      shown.set(key, actual);
      wrong.push(...differencesOf(key, actual, content));
    }
    const here = db.status().connected?.node ?? '';
    this.#shown.set(here, shown);
    for (const [there, theirs] of this.#shown) {
      const differing = [...shown].filter(
        ([key, actual]) => theirs.has(key) && !isDeepStrictEqual(actual, theirs.get(key)),
      );
      wrong.push(...differing.map(([key]) => `${key} is not what ${there} shows`));
    }
    return [...this.#readErrors.splice(0), ...wrong];
  }

  #expectedOf(key: string): Content {
    const content = this.#expected.get(key) ?? { tokens: new Set(), fields: new Map() };
    this.#expected.set(key, content);
    return content;
  }

  #copyOf(name: string, key: string, random: Random): Y.Doc {
    const id = `${name} ${key}`;
    let copy = this.#copies.get(id);
    if (copy === undefined) {
      copy = new Y.Doc();
      copy.clientID = random.between(1, 2 ** 32 - 1);
      this.#copies.set(id, copy);
    }
    return copy;
  }

  /** Fetches the changes that the local copy lacks, and applies them to it. */
  async #catchUp(db: Database, key: string, copy: Y.Doc): Promise<void> {
    try {
      Y.applyUpdate(copy, await db.doc(key).update(Y.encodeStateVector(copy)));
    } catch (error) {
      this.#readErrors.push(`${key} could not be read: ${String(error)}`);
    }
  }

  /** Makes one random edit, both in the local copy and in the expected content. */
  #edit(copy: Y.Doc, { tokens, fields }: Content, { name, random }: WorkloadClient): void {
    const choice = random.pick(EDITS);
    if (choice === 'set a field') {
      const field = `${name}/${random.below(FIELDS_PER_CLIENT)}`;
      const map = copy.getMap<number>('fields');
      const n = random.below(100);
      if (random.chance(25)) {
        fields.delete(field);
        map.delete(field);
      } else {
        fields.set(field, n);
        map.set(field, n);
      }
      return;
    }
    const body = copy.getText('body');
    const text = body.toJSON();
    const own = choice === 'delete a token' ? [...tokens].filter((token) => token.startsWith(`<${name} `)) : [];
    if (own.length > 0) {
      const token = random.pick(own);
      tokens.delete(token);
      body.delete(text.indexOf(token), token.length);
      return;
    }
    // Insert a token. A client that has no token to delete also ends up here.
    this.#serial += 1;
    const token = `<${name} ${this.#serial}>`;
    tokens.add(token);
    body.insert(random.pick(placesBetweenTokens(text)), token);
  }
}

/** The start of a text, and the end of each token. */
function placesBetweenTokens(text: string): number[] {
  return [0, ...[...text.matchAll(TOKEN)].map(({ 0: token, index }) => index + token.length)];
}

/** The update that an edit produces; undefined if there is none. */
function updateOf(doc: Y.Doc, edit: () => void): Uint8Array | undefined {
  let made: Uint8Array | undefined;
  const note = (update: Uint8Array): void => void (made = update);
  doc.on('update', note);
  doc.transact(edit);
  doc.off('update', note);
  return made;
}

/** Compares the content that a region shows with the expected one. Returns one line per difference. */
function differencesOf(key: string, { body = '', fields = {} }: Shown, expected: Content): string[] {
  const counts = new Map<string, number>();
  for (const [token] of body.matchAll(TOKEN)) counts.set(token, (counts.get(token) ?? 0) + 1);
  const rest = body.replaceAll(TOKEN, '');
  return [
    ...[...expected.tokens].filter((token) => !counts.has(token)).map((token) => `${key} lost ${token}`),
    ...[...counts].filter(([, n]) => n > 1).map(([token, n]) => `${key} shows ${token} ${n} times`),
    ...[...counts.keys()]
      .filter((token) => !expected.tokens.has(token))
      .map((token) => `${key} shows ${token}, deleted or never inserted`),
    ...(rest === '' ? [] : [`${key} shows ${JSON.stringify(rest)} between its tokens`]),
    ...[...new Set([...expected.fields.keys(), ...Object.keys(fields)])]
      .filter((field) => fields[field] !== expected.fields.get(field))
      .map((field) => `${key} says ${fields[field]} of ${field}, not ${expected.fields.get(field)}`),
  ];
}
