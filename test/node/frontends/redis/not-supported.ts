/** The cases in resp-cases.jsonl that fail. */
export const NOT_SUPPORTED: ReadonlySet<string> = new Set([]);
