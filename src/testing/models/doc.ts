/**
 * Model of the type `doc`: Yjs applies all updates that no deletion has removed. A deletion removes whole runs of
 * updates, as in a sketch (sketch.ts).
 */
import * as Y from 'yjs';
import * as type from '../../crdt/doc.js';
import type { Random } from '../random.js';
import type { OnStore, Subject } from '../subject.js';
import type { ActorOrder, Event } from './event.js';
import { remainingWrites } from './sketch.js';

interface Edit {
  readonly kind: 'edit';
  /** The position in the text; a larger one stands for its end. */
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
 * The Yjs client number for an edit: 14 bits of a hash of the node's name, and 16 bits for the dot. Each edit is a
 * client of its own, because Yjs numbers the operations of a client, and two edits must never get the same numbers.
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

/** Creates the `perform` function of the subject. @param clientOf returns the Yjs client number for an edit */
export function performAs(clientOf: (node: string, dot: number) => number): Subject<DocOp>['perform'] {
  return (slots, head, self, dot, op) => {
    if (op.kind === 'clear') return type.logs(slots, head).size === 0 ? undefined : type.clear(slots, head, self, dot);
    const edited = emptyDoc();
    Y.applyUpdate(edited, type.update(slots, head));
    edited.clientID = clientOf(slots.actors.get(self).node, dot);
    edited.on('update', (update: Uint8Array) => {
      op.update = update;
    });
    edited.transact(() => edit(edited, op, dot));
    return type.append(slots, head, self, dot, op.update);
  };
}

/** Operations through the handles of a store, for simulated clusters. */
const onStore: OnStore<DocOp> = {
  perform(store, key, op) {
    if (op.kind === 'clear') store.doc(key).delete();
    else store.doc(key).apply(op.update);
  },
  value: (store, key) => ({ ...store.doc(key).read(readContent), live: store.type(key) === 'doc' }),
  deletionOps: () => [{ op: { kind: 'clear' } }],
  // The content does not tell, because edits that refer to deleted ones are invisible.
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
    doc.read(readContent);
    doc.observe((update) => {
      if (update !== undefined) op.update = update;
    });
    doc.transact((page: Y.Doc) => edit(page, op, unique()));
    return [{ op }];
  },
};

/** Describes the type to the tests (subject.ts). `draw` and `perform` work on a bare state, for the laws. */
export const docSubject: Subject<DocOp> = {
  crdt: type.doc,
  draw: (random) => (random.chance(10) ? { kind: 'clear' } : drawEdit(random)),
  perform: performAs(clientOf),
  value: (slots, head) => ({ ...contentOf([type.update(slots, head)]), live: type.doc.isLive(slots, head) }),
  model: docModel,
  onStore,
};
