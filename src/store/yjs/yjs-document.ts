/**
 * The part of a Yjs document that the public types show. They name no type of `yjs`, because its declarations need
 * those of a browser and do not compile in a server's project. An application that depends on `yjs` itself declares the
 * parameter: `transact((doc: Y.Doc) => …)`.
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
 * Takes a Yjs document. A method's parameter may be declared as the fuller type, which a plain function type would
 * refuse.
 */
export type DocumentFunction<T> = { run(doc: YjsDocument): T }['run'];

/** An update that has changed the document. Observers share it, and must not modify it. */
export interface NewUpdate {
  readonly bytes: Uint8Array;
  /** Yjs client → the clock of its first operation that the document has gained. */
  readonly starts: () => ReadonlyMap<number, number>;
}
