/**
 * Unpacks the parts of an .xlsx file that have cells. The names of parts ignore letter case (ECMA-376, part 2), and some
 * programs write backslashes, so all names and all references to them are brought into one form.
 */
import { unzipSync } from 'fflate';

export interface Parts {
  readonly files: Record<string, Uint8Array>;
  /** The name of the workbook's own part. */
  readonly workbook: string;
}

export const ROOT_RELATIONSHIPS = '_rels/.rels';
const USUAL_WORKBOOK = 'xl/workbook.xml';
/** Relative to the folder of the workbook. */
const UNNEEDED =
  /^(?:pivot|calcchain|charts\/|drawings\/|theme\/|external|slicer|timeline|(?:threaded)?comments|docprops\/|customxml\/|\[)/;
const TARGET = /(\sTarget\s*=\s*)("[^"<]*"|'[^'<]*')/g;

function plainName(name: string): string {
  return name.replaceAll('\\', '/').toLowerCase();
}

export function withPlainTargets(relationships: string): string {
  return relationships.replaceAll(TARGET, (_, start: string, target: string) => start + plainName(target));
}

/**
 * Undefined if the archive has no workbook. Errors: those of `checkSize` and of a damaged archive.
 * @param checkSize receives the unpacked bytes so far, before each part is unpacked
 */
export function unpackParts(packed: Uint8Array, checkSize: (bytes: number) => void): Parts | undefined {
  const nameIn = (entry: string): string => plainName(entry).replace(/^\.?\//, '');
  let unpacked = 0;
  const unpack = (isNeeded: (name: string) => boolean): Parts['files'] => {
    // fflate keeps no more of a file than its declared size.
    const files = unzipSync(packed, {
      filter({ name, size, originalSize }) {
        if (!isNeeded(nameIn(name))) return false;
        checkSize((unpacked += Math.max(size, originalSize)));
        return true;
      },
    });
    return Object.fromEntries(Object.entries(files).map(([name, file]) => [nameIn(name), file]));
  };
  const root = new TextDecoder().decode(unpack((name) => name === ROOT_RELATIONSHIPS)[ROOT_RELATIONSHIPS]);
  const link = root.split('<').find((tag) => /\/officeDocument["']/.test(tag)) ?? '';
  const [[, , target] = []] = link.matchAll(TARGET);
  const workbook = target === undefined ? USUAL_WORKBOOK : nameIn(target.slice(1, -1));
  const folder = workbook.slice(0, workbook.lastIndexOf('/') + 1);
  const files = unpack(
    (name) =>
      /\.(?:xml|rels)$/.test(name) && !UNNEEDED.test(name.startsWith(folder) ? name.slice(folder.length) : name),
  );
  // Other documents of an office have the same kind of archive.
  return /<(?:\w+:)?workbook[\s>]/.test(new TextDecoder().decode(files[workbook])) ? { files, workbook } : undefined;
}
