/**
 * Gives a document that the application has changed the content that other replicas decode from the update.
 *
 * Yjs keeps the application's own objects and bytes, which the application may reuse, and its encoding changes some
 * values, such as lone surrogates. Example: after `array.push([x]); x.n = 2`, only this document would show the 2.
 *
 * Cost: decoding the update, and a copy of each run of values that it has extended.
 */
import * as Y from 'yjs';
import { describeValue } from '../../base/argument.js';
import { isWellFormed } from '../../base/text.js';
import { checkUpdate, decodeUpdate } from '../../crdt/doc-checks.js';
import { FlawError } from '../../crdt/doc-flaws.js';

/**
 * Replaces the values that a change has inserted by those of its update. Errors: BAD_VALUE if the update has a flaw, or
 * if its encoding has changed a name.
 */
export function adoptEncodedValues(doc: Y.Doc, update: Uint8Array): void {
  checkUpdate(update);
  // Decoded byte arrays refer to the update, which the cell keeps.
  for (const decoded of decodeUpdate(new Uint8Array(update)).structs) {
    if (!(decoded instanceof Y.Item)) continue;
    // Yjs may have split the item, or merged it with others.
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

/** Names cannot be replaced like values, because two of them can become equal. */
function checkNames(doc: Y.Doc, { parent, parentSub, content }: Y.Item, decoded: Y.Item): void {
  // After decoding, the parent may be the name of a root instead of the type.
  const root: unknown = decoded.parent;
  const isOtherRoot = typeof root === 'string' && doc.share.get(root) !== parent;
  const type = content instanceof Y.ContentType ? content.type : undefined;
  const names = [
    isOtherRoot && Y.findRootTypeKey(parent as Y.AbstractType<unknown>),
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

function adoptContent({ id, content }: Y.Item, { id: decodedId, content: decoded }: Y.Item): void {
  if (content instanceof Y.ContentAny && decoded instanceof Y.ContentAny) {
    const offset = id.clock - decodedId.clock;
    const end = Math.min(content.arr.length, decoded.arr.length - offset);
    // Readers in steps rely on an array that never changes.
    const values = content.arr.slice();
    for (let i = Math.max(0, -offset); i < end; i++) values[i] = decoded.arr[offset + i];
    content.arr = values;
  } else if (content instanceof Y.ContentBinary && decoded instanceof Y.ContentBinary)
    content.content = decoded.content;
  else if (content instanceof Y.ContentEmbed && decoded instanceof Y.ContentEmbed) content.embed = decoded.embed;
  else if (content instanceof Y.ContentFormat && decoded instanceof Y.ContentFormat) content.value = decoded.value;
  else if (content instanceof Y.ContentDoc && decoded instanceof Y.ContentDoc) content.opts = decoded.opts;
}
