/** The store words the remedy of MISSING_INDEX for the SDK. Other interfaces have their own ways to the same ends. */

export interface IndexWords {
  /** Follows "declare the index NAME". */
  readonly declare: string;
  /** Follows "allow the query". */
  readonly scan: string;
}

export function rewordRemedy(message: string, { declare, scan }: IndexWords): string {
  return message
    .replace(', call buildIndexes() of the embedded collection first', '')
    .replace(/(?<=declare the index .*)(?: with PUT \?policy)?(?=, or allow the query [^,]*$)/s, () => ` ${declare}`)
    .replace(/(?<=, or allow the query )[^,]*$/, () => scan);
}
