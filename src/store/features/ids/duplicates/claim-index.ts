/**
 * Finds the pages, or the blocks, that have a claim (signature.ts).
 *
 * Most ids are used by one write. So the first signature of an id takes one entry of the table, whatever the number of
 * its operations, and these are read from its page if the id comes again. Each further signature of that id takes an
 * entry for each operation, so that a look-up reads few pages, however often an id is used.
 */
import { HASH_LENGTH } from '../../../writes/id-hash.js';
import { IdTable } from './id-table.js';
import { claimsOf, ID_LENGTH, isSignature, type Part, partsOf, type Signature } from './signature.js';

export class ClaimIndex {
  readonly #table = new IdTable();
  /** Usually both are empty, which saves most look-ups of a new write. */
  readonly #pagesWithHashes = new Set<number>();
  readonly #pagesWithOperations = new Set<number>();
  readonly #textOf: (page: number) => string;
  /** The signatures of one page by their ids, because duplicates usually come in runs. */
  #lastRead: { readonly page: number; readonly signatures: Map<string, Signature[]> } | undefined;

  /** @param textOf returns all that was added to a page; nothing if a frame has just removed it */
  constructor(textOf: (page: number) => string) {
    this.#textOf = textOf;
  }

  /** Returns the number of the new page. */
  addPage(): number {
    return this.#table.addPage('');
  }

  /** Returns the number of entries that the table has got. */
  addTo(page: number, parts: readonly Part[]): number {
    const table = this.#table;
    const before = table.size;
    if (this.#lastRead?.page === page) this.#lastRead = undefined;
    for (const part of parts) {
      if (!isSignature(part)) {
        table.addTo(page, part);
        this.#pagesWithHashes.add(page);
        continue;
      }
      const ofId = entryOfId(part.id);
      const isFirst = !table.has(ofId);
      table.addTo(page, isFirst ? ofId : claimsOf(part).map(entryOfOperation).join(''));
      if (!isFirst) this.#pagesWithOperations.add(page);
    }
    return table.size - before;
  }

  removePage(page: number): void {
    if (this.#lastRead?.page === page) this.#lastRead = undefined;
    this.#table.removePage(page);
    this.#pagesWithHashes.delete(page);
    this.#pagesWithOperations.delete(page);
  }

  get hasPlainHashes(): boolean {
    return this.#pagesWithHashes.size > 0;
  }

  /** False if no operation of this id is claimed. */
  mayKnowClaimsOf(id: string): boolean {
    return this.#pagesWithOperations.size > 0 || (this.#table.size > 0 && this.hasId(id));
  }

  knows(claim: string): boolean {
    if (this.#table.size === 0) return false;
    if (claim.length === HASH_LENGTH) return this.#table.has(claim);
    if (this.#pagesWithOperations.size > 0 && this.#table.has(entryOfOperation(claim))) return true;
    return this.#table.has(entryOfId(claim)) && this.pagesWith(claim).length > 0;
  }

  /** Whether the first signature of an id is still there. */
  hasId(id: string): boolean {
    return this.#table.has(entryOfId(id));
  }

  pagesWith(claim: string): number[] {
    if (claim.length === HASH_LENGTH) return this.#pagesAt(claim);
    const ofId = this.#pagesAt(entryOfId(claim)).filter((page) => this.#signaturesIn(page, claim).length > 0);
    return [...new Set([...ofId, ...this.#pagesAt(entryOfOperation(claim))])];
  }

  /** @param claim that of an operation */
  signaturesWith(claim: string): Signature[] {
    return this.knows(claim) ? this.pagesWith(claim).flatMap((page) => this.#signaturesIn(page, claim)) : [];
  }

  #pagesAt(entry: string): number[] {
    const pages: number[] = [];
    this.#table.has(entry, 0, pages);
    return [...new Set(pages)];
  }

  #signaturesIn(page: number, claim: string): Signature[] {
    if (this.#lastRead?.page !== page) this.#lastRead = { page, signatures: signaturesById(this.#textOf(page)) };
    const operation = claim.slice(ID_LENGTH);
    const ofId = this.#lastRead.signatures.get(claim.slice(0, ID_LENGTH)) ?? [];
    return ofId.filter(({ entries }) => entries.some((entry) => entry.startsWith(operation)));
  }
}

function signaturesById(text: string): Map<string, Signature[]> {
  const byId = new Map<string, Signature[]>();
  for (const signature of partsOf(text).filter(isSignature))
    if (byId.get(signature.id)?.push(signature) === undefined) byId.set(signature.id, [signature]);
  return byId;
}

/** The table picks its shard by the first character, so another one is repeated. @param claim begins with the id */
function entryOfId(claim: string): string {
  return claim.slice(0, ID_LENGTH) + claim.charAt(1);
}

function entryOfOperation(claim: string): string {
  return claim.slice(ID_LENGTH) + claim.slice(0, 2);
}
