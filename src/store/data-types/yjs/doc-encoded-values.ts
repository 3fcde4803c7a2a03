/**
 * After the application has changed a Yjs document, replaces the inserted values with the values decoded from the
 * update. The local document then has exactly the content that other replicas see.
 *
 * The two could differ for two reasons. First, Yjs keeps references to the application's objects and byte arrays: after
 * `array.push([x]); x.n = 2`, only the local document would show the 2. Second, encoding changes some values: a lone
 * surrogate becomes U+FFFD.
 *
 * The terms of Yjs: an *item* is a run of inserted values. Its id consists of a *client* (the editor) and a *clock*
 * (the sequence number of its first value). A *root* is a named top-level type, and `parentSub` is an item's key in a
 * map.
 *
 * Cost: decoding the update, and copying the value array of each item to which the change has added values.
 */
import * as Y from 'yjs';
import { describeValue } from '../../../base/argument.js';
import { isWellFormed } from '../../../base/text.js';
import { checkUpdate, decodeUpdate } from '../../../crdt/doc/doc-checks.js';
import { FlawError } from '../../../crdt/doc/doc-flaws.js';

/**
 * Replaces the values that a change has inserted with the values decoded from its update. Errors: BAD_VALUE if encoding
 * has changed a name, or if Yjs could not safely encode the update again (a *flaw*, such as too deep nesting).
 */
export function adoptEncodedValues(doc: Y.Doc, update: Uint8Array): void {
  checkUpdate(update);
  // Decode a copy of the update. Decoded byte arrays are views of the input, so the application could otherwise modify
  // the stored update through them.
  for (const decoded of decodeUpdate(new Uint8Array(update)).structs) {
    if (!(decoded instanceof Y.Item)) continue;
    // Visit each item of the document that overlaps the decoded item. Yjs may have split or merged the original.
    for (let { clock } = decoded.id; clock < decoded.id.clock + decoded.length;) {
      const item: Y.Item | Y.GC = Y.getItem(doc.store, Y.createID(decoded.id.client, clock));
      if (item instanceof Y.Item) {
        checkNames(doc, item, decoded);
        adoptContent(item, decoded);
      }
      clock = item.id.clock + item.length;
    }
  }
}

/**
 * Refuses a name (of a root, field, XML element, format or subdocument) with a lone surrogate. A name cannot be
 * replaced with its decoded form like a value, because two different names could become equal.
 */
function checkNames(doc: Y.Doc, { parent, parentSub, content }: Y.Item, decoded: Y.Item): void {
  // A decoded item can have the name of a root as its parent. If that name does not lead to the real parent, encoding
  // has changed the name.
  const root: unknown = decoded.parent;
  const isRootRenamed = typeof root === 'string' && doc.share.get(root) !== parent;
  const type = content instanceof Y.ContentType ? content.type : undefined;
  // An entry is a string only if the item has that kind of name.
  const names = [
    isRootRenamed && Y.findRootTypeKey(parent as Y.AbstractType<unknown>),
    parentSub,
    type instanceof Y.XmlElement && type.nodeName,
    type instanceof Y.XmlHook && type.hookName,
    content instanceof Y.ContentFormat && content.key,
    content instanceof Y.ContentDoc && content.doc.guid,
  ];
  for (const name of names)
    if (typeof name === 'string' && !isWellFormed(name))
      throw new FlawError(`a name with a lone surrogate: ${describeValue(name)}`);
}

/** Copies the values of a decoded item (the second argument) into an item of the document, where the two overlap. */
function adoptContent({ id, content }: Y.Item, { id: decodedId, content: decoded }: Y.Item): void {
  if (content instanceof Y.ContentAny && decoded instanceof Y.ContentAny) {
    // `content.arr[i]` corresponds to `decoded.arr[offset + i]`. The offset is negative if the item begins earlier.
    const offset = id.clock - decodedId.clock;
    const end = Math.min(content.arr.length, decoded.arr.length - offset);
    // Change a copy of the array, because a paused reader (doc-json.ts) may still hold the original.
    const values = content.arr.slice();
    for (let i = Math.max(0, -offset); i < end; i++) values[i] = decoded.arr[offset + i];
    content.arr = values;
  } else if (content instanceof Y.ContentBinary && decoded instanceof Y.ContentBinary)
    content.content = decoded.content;
  else if (content instanceof Y.ContentEmbed && decoded instanceof Y.ContentEmbed) content.embed = decoded.embed;
  else if (content instanceof Y.ContentFormat && decoded instanceof Y.ContentFormat) content.value = decoded.value;
  else if (content instanceof Y.ContentDoc && decoded instanceof Y.ContentDoc) content.opts = decoded.opts;
}
