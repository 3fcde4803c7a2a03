/**
 * Recognises records that the collection has from another reading of the same sheet. A sheet has no text of its own, so
 * its generated ids depend on how its cells were written out, and on which columns were read.
 */
import type { FileRecord, ImportTarget } from './record-format.js';

type Doc = FileRecord['doc'];

/** The hash of the file, and the number of the record. */
const GENERATED_ID = /^([a-z\d]{7,})-(\d{7,})(?:-[a-z\d]{7,})?$/;
const MOMENT = /^\d{4}-\d\d-\d\d(?:[T ][\d:.]+Z?)?$/;
const DURATION = /^(-?)(\d+):(\d\d):([\d.]+)$/;

/**
 * Finds an earlier file whose sampled documents all resemble the records with their numbers. Returns the last record
 * that it has in another form, with the id of that document.
 */
export function otherReadingOf(
  records: readonly FileRecord[],
  sample: ImportTarget['sample'],
): { readonly record: FileRecord; readonly storedId: string } | undefined {
  const byNumber = new Map(records.map((record) => [GENERATED_ID.exec(record.id)?.[2], record]));
  const found = new Map<string, { record: FileRecord; storedId: string }>();
  const otherFiles = new Set<string>();
  for (const { id, doc } of sample) {
    const [, file, number] = GENERATED_ID.exec(id) ?? [];
    const record = byNumber.get(number);
    if (file === undefined || record === undefined) continue;
    if (!resembles(doc, record.doc)) otherFiles.add(file);
    else if (!isSame(doc, record.doc) && record.line > (found.get(file)?.record.line ?? 0))
      found.set(file, { record, storedId: id });
  }
  return [...found].find(([file]) => !otherFiles.has(file))?.[1];
}

function isSame(stored: Doc, doc: Doc): boolean {
  return Object.keys({ ...stored, ...doc }).every((name) => stored[name] === doc[name]);
}

/** Whether one has all fields of the other, with values that can come from the same cells. */
function resembles(stored: Doc, doc: Doc): boolean {
  const shared = Object.keys(doc).filter((name) => Object.hasOwn(stored, name));
  return (
    shared.length === Math.min(Object.keys(stored).length, Object.keys(doc).length) &&
    shared.every((name) => mayBeSameCell(String(stored[name]), String(doc[name])))
  );
}

function mayBeSameCell(stored: string, text: string): boolean {
  if (stored === text) return true;
  // A duration can also be written as a date, or in ISO 8601. Such a text shows no difference.
  if (DURATION.test(text) && /^(?:\d{4}-|-?P\d*D?T)/.test(stored)) return true;
  return Math.abs(msOf(stored) - msOf(text)) <= 1;
}

/** NaN if the text is no time. */
function msOf(text: string): number {
  if (MOMENT.test(text)) return Date.parse(text.replace(/[T ]([\d:.]+)Z?/, 'T$1Z'));
  const [, sign, hours, minutes, seconds] = DURATION.exec(text) ?? [];
  return Math.round(((Number(hours) * 60 + Number(minutes)) * 60 + Number(seconds)) * (sign === '-' ? -1000 : 1000));
}
