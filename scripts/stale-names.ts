/**
 * Finds names in comments and documents that do not exist, mostly because a refactoring renamed them in the code only.
 * Each function returns the stale names of one kind, as a list for a message.
 */

/** What the names in comments are compared with. */
export interface Project {
  /** Paths of all files. */
  readonly files: readonly string[];
  /** All names in the code. */
  readonly names: ReadonlySet<string>;
}

const COMMENT = /^[ \t]*\/\*[\s\S]*?\*\/|(?<=^|\s)\/\/ .*$/gm;

/** Returns the names in the code, without its comments. */
export function namesInCode(text: string): string[] {
  return text.replace(COMMENT, ' ').match(/#?[\w$]+/g) ?? [];
}

function namesInComments(text: string, name: RegExp): string[] {
  const comments = text.match(COMMENT) ?? [];
  return comments.flatMap((comment) => Array.from(comment.matchAll(name), (match) => match[1] ?? ''));
}

/**
 * Private members and constants must be in the same file, because a rename in another file does not lead to this
 * comment.
 */
export function staleMembers(text: string): string {
  const own = new Set(namesInCode(text));
  const named = namesInComments(text, /`(?:\w+\.)?(#\w+|[A-Z][A-Z\d_]+)(?:\(.*?\))?`/g);
  return named.filter((name) => !own.has(name)).join(', ');
}

/** Methods, fields and parameters may be in any file. */
export function staleNames(text: string, { names }: Project): string {
  return namesInComments(text, /`(?:[\w.]+\.)?(\w+\(.*?\)|[a-z]\w*)`/g)
    .map((name) => name.replace(/\(.*/, ''))
    .filter((name) => !names.has(name))
    .join(', ');
}

/**
 * Files are named by the end of their path, such as store/replica/replica.ts. TYPE stands for any name, as in
 * `src/crdt/TYPE.ts`. A page may also name the files of its own examples, which begin with their name as a comment.
 */
export function staleFiles(path: string, text: string, { files }: Project): string {
  const file = /(?<![\w/.-])(?:\.{1,2}\/)*([\w./-]*[\w-]+\.(?:tsx?|md))\b/g;
  const named = path.endsWith('.md')
    ? Array.from(text.matchAll(file), (match) => match[1] ?? '')
    : namesInComments(text, file);
  return named
    .filter((name) => !(path.endsWith('.md') && text.includes(`\n// ${name}\n`)))
    .filter((name) => !/\bTYPE\./.test(name) && !files.some((other) => `/${other}`.endsWith(`/${name}`)))
    .join(', ');
}
