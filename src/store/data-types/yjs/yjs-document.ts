/**
 * A subset of the Yjs API, for Merganser's public types. The public types cannot import `yjs`, because its declarations
 * need the DOM types and do not compile in a server project. An application that depends on `yjs` itself gets the full
 * API by annotating the parameter: `transact((doc: Y.Doc) => …)`.
 */
interface YjsType {
  toJSON(): unknown;
  observe(changed: () => void): void;
  unobserve(changed: () => void): void;
}

export interface YjsText extends YjsType {
  readonly length: number;
  toJSON(): string;
  insert(index: number, text: string, attributes?: object): void;
  delete(index: number, length: number): void;
  format(index: number, length: number, attributes: object): void;
  toString(): string;
}

export interface YjsArray<T = unknown> extends YjsType {
  readonly length: number;
  get(index: number): T;
  insert(index: number, items: T[]): void;
  push(items: T[]): void;
  delete(index: number, length?: number): void;
  toArray(): T[];
}

export interface YjsMap<T = unknown> extends YjsType {
  readonly size: number;
  get(key: string): T | undefined;
  has(key: string): boolean;
  set(key: string, value: T): void;
  delete(key: string): void;
  keys(): Iterable<string>;
}

export interface YjsDocument {
  readonly clientID: number;
  getText(name?: string): YjsText;
  getArray<T>(name?: string): YjsArray<T>;
  getMap<T>(name?: string): YjsMap<T>;
  getXmlFragment(name?: string): YjsArray;
  toJSON(): Record<string, unknown>;
}

/**
 * A callback that receives a Yjs document. It is declared as a method, because TypeScript checks the parameters of
 * methods bivariantly. A plain function type would reject a callback that annotates its parameter as `Y.Doc`.
 */
export type DocumentFunction<T> = { run(doc: YjsDocument): T }['run'];

/** An update that has changed the document. Observers share it, and must not modify it. */
export interface NewUpdate {
  readonly bytes: Uint8Array;
  /** For each Yjs client (editor) with new operations, the clock (sequence number) of its first new operation. */
  readonly starts: () => ReadonlyMap<number, number>;
}
