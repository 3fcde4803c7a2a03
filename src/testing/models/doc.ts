/**
 * Model of the type `doc`, a shared Yjs document. The expected content is the result of applying all updates that no
 * deletion has removed. A deletion removes each *run* that it has seen: an update that created the document, and all
 * updates that build on it, even concurrent ones. `remainingWrites` in sketch.ts computes the surviving updates.
 */
import * as Y from 'yjs';
import * as docCrdt from '../../crdt/doc/doc.js';
import type { Random } from '../random.js';
import type { OnStore, Subject } from '../subject.js';
import type { ActorOrder, Event } from './event.js';
import { remainingWrites } from './sketch.js';

interface Edit {
  readonly kind: 'edit';
  /** The position of the edit, clamped to the length of the text. */
  readonly at: number;
  readonly text: string;
  /** Number of deleted characters. */
  readonly deleted: number;
  /** The Yjs update that the edit has produced; empty until the edit is performed. */
  update: Uint8Array;
}

export type DocOp = Edit | { readonly kind: 'clear' };

/** The document that results from these updates. */
export function docModel(events: readonly Event<DocOp>[], order: ActorOrder): unknown {
  // With the rule 'joined', an edit continues the run to which its author has already written, if there is one.
  const updates = remainingWrites(events, order, 'joined').map(({ op }) => op.update);
  return { ...contentOf(updates), live: updates.length > 0 };
}

interface Content {
  readonly text: string;
  readonly fields: Readonly<Record<string, unknown>>;
}

/**
 * Creates an empty document. An explicit guid avoids 31 random numbers per document, which would dominate the run time.
 */
function emptyDoc(): Y.Doc {
  return new Y.Doc({ guid: '' });
}

function contentOf(updates: readonly Uint8Array[]): Content {
  const doc = emptyDoc();
  for (const update of updates) Y.applyUpdate(doc, update);
  return readContent(doc);
}

function readContent(doc: Y.Doc): Content {
  return { text: doc.getText('text').toJSON(), fields: doc.getMap('fields').toJSON() };
}

/** Deletes and inserts text. Also sets a field to `id`, so that each edit changes something. */
function edit(doc: Y.Doc, { at: wanted, text: letters, deleted }: Edit, id: unknown): void {
  const text = doc.getText('text');
  const at = Math.min(wanted, text.length);
  text.delete(at, Math.min(deleted, text.length - at));
  text.insert(at, letters);
  doc.getMap('fields').set(`f${wanted}`, id);
}

/**
 * Returns a Yjs client ID for one edit: a 14-bit hash of the node's name, followed by 16 bits for the edit's sequence
 * number (`dot`). Yjs identifies operations by client ID and a counter, so an ID per edit keeps them from colliding.
 */
function clientOf(node: string, dot: number): number {
  let hash = 0;
  for (let i = 0; i < node.length; i++) hash = (Math.imul(hash, 31) + node.charCodeAt(i)) & 0x3fff;
  return hash * 0x10000 + dot;
}

function drawEdit(random: Random): Edit {
  return {
    kind: 'edit',
    at: random.below(8),
    text: random.chance(70) ? 'abcdefgh'.slice(0, random.between(1, 4)) : '',
    deleted: random.below(4),
    update: new Uint8Array(),
  };
}

/**
 * Creates `docSubject.perform`. It edits a temporary Yjs copy of the state, saves the resulting update in `op.update`
 * for the model, and appends the update to the state.
 * @param clientOf returns the Yjs client ID for an edit; a test injects a bug by passing colliding IDs
 */
export function performAs(clientOf: (node: string, dot: number) => number): Subject<DocOp>['perform'] {
  return (slots, head, self, dot, op) => {
    if (op.kind === 'clear')
      return docCrdt.logs(slots, head).size === 0 ? undefined : docCrdt.clear(slots, head, self, dot);
    const edited = emptyDoc();
    Y.applyUpdate(edited, docCrdt.update(slots, head));
    edited.clientID = clientOf(slots.actors.get(self).node, dot);
    edited.on('update', (update: Uint8Array) => {
      op.update = update;
    });
    edited.transact(() => edit(edited, op, dot));
    return docCrdt.append(slots, head, self, dot, op.update);
  };
}

/** How the cluster simulator writes and reads this type through the public API of a store. */
const onStore: OnStore<DocOp> = {
  perform(store, key, op) {
    if (op.kind === 'clear') store.doc(key).delete();
    else store.doc(key).apply(op.update);
  },
  value: (store, key) => ({ ...store.doc(key).read(readContent), live: store.type(key) === 'doc' }),
  deletionOps: () => [{ op: { kind: 'clear' } }],
  // Use `live` rather than the content. An existing doc can look empty, if its edits build on deleted edits.
  exists: (value) => (value as { readonly live: boolean }).live,
  kinds: ['edit', 'remove'],
  performRandom({ store, random, allows, unique }, key) {
    const doc = store.doc(key);
    if (random.chance(10) && allows('remove')) {
      doc.delete();
      return [{ op: { kind: 'clear' } }];
    }
    if (!allows('edit')) return [];
    const op = drawEdit(random);
    // Any access passes pending updates to the observers. Read first, so that the observer gets only the new edit.
    doc.read(readContent);
    doc.observe((update) => {
      if (update !== undefined) op.update = update;
    });
    doc.transact((page: Y.Doc) => edit(page, op, unique()));
    return [{ op }];
  },
};

/**
 * The adapter for the test harness. The property tests (laws.ts) `draw` random operations, `perform` them directly on a
 * CRDT state (`slots` and `head`), and compare its `value` with the result of `model`.
 */
export const docSubject: Subject<DocOp> = {
  crdt: docCrdt.doc,
  draw: (random) => (random.chance(10) ? { kind: 'clear' } : drawEdit(random)),
  perform: performAs(clientOf),
  value: (slots, head) => ({ ...contentOf([docCrdt.update(slots, head)]), live: docCrdt.doc.isLive(slots, head) }),
  model: docModel,
  onStore,
};
