/**
 * Keeps the libraries of functions that FUNCTION LOAD creates. A library is a Lua script that registers named
 * functions. Libraries are replicated data: every node has them, and a client can call their functions in every region.
 *
 * The sources are stored in a reserved map, a key that is hidden from clients. Each library is a field of its own, so
 * two regions can change different libraries at the same time.
 *
 * The variables of a library keep their values from one call to the next, in each interpreter that has used it.
 */
import { SMALL_VALUE_BYTES } from '../../../../base/limits.js';
import type { FrontendStore } from '../../../../store/api/frontend-store.js';
import { reservedPrefix } from '../../../../store/api/reserved-data.js';
import { unpooled } from '../../../runtime/unpooled.js';
import { RedisError } from '../resp/redis-error.js';
import { bytesOf, storedValueOf, type Text } from '../strings/stored-text.js';
import { sha1 } from './interpreter.js';
import type { Scripts } from './scripts.js';

/** The reserved name of the map. */
const LIBRARIES = reservedPrefix('redisLibraries');
/** Precedes the name of a library in its field, because a map refuses the field `__proto__`. */
const FIELD_PREFIX = 'name=';
/** The pseudo credential under which `#load` runs libraries, so that they run in an interpreter that no client uses. */
const LOADER = 'loader of libraries';
/** The first line of a library, such as `#!lua name=jobs`. Captures the engine and the options. */
const FIRST_LINE = /^#!(\w+)((?:[ \t]+\w+=\S*)*)[ \t\r]*(?:\n|$)/;
const NAME = /^\w+$/;

export interface LibraryFunction {
  readonly name: string;
  readonly description: string | undefined;
  readonly flags: readonly string[];
}

export interface Library {
  readonly name: string;
  readonly source: Buffer;
  /** The SHA-1 of the source. */
  readonly hash: string;
  readonly functions: readonly LibraryFunction[];
}

export class Functions {
  readonly #store: FrontendStore;
  /** The script cache, which compiles Lua and runs it in a separate interpreter for each client credential. */
  readonly #scripts: Scripts;
  /** A cache of the parsed libraries, by name. */
  #libraries: ReadonlyMap<string, Library> = new Map();
  /** Whether the map has changed since. */
  #isStale = true;

  constructor(store: FrontendStore, scripts: Scripts) {
    this.#store = store;
    this.#scripts = scripts;
    store.watchReserved('map', LIBRARIES, () => (this.#isStale = true));
  }

  /** The libraries by name. Lua must be loaded (`Scripts.isReady`). */
  get libraries(): ReadonlyMap<string, Library> {
    if (!this.#isStale) return this.#libraries;
    const libraries = this.#store
      .reservedMap(LIBRARIES)
      .entries()
      .map(([field, stored]) => {
        const source = bytesOf(stored as Text);
        const known = this.#libraries.get(field.slice(FIELD_PREFIX.length));
        return known?.source.equals(source) === true ? known : this.#load(source);
      });
    this.#remember(new Map(libraries.map((library) => [library.name, library])));
    return this.#libraries;
  }

  #remember(libraries: ReadonlyMap<string, Library>): void {
    for (const [name, library] of this.#libraries)
      if (libraries.get(name) !== library) this.#scripts.forgetLibrary(library.source);
    this.#libraries = libraries;
    this.#isStale = false;
  }

  /** Errors: ERR. @param name in lower case */
  find(name: string): { readonly library: Library; readonly found: LibraryFunction } {
    for (const library of this.libraries.values()) {
      const found = library.functions.find((each) => each.name.toLowerCase() === name);
      if (found !== undefined) return { library, found };
    }
    throw new RedisError('ERR Function not found');
  }

  /**
   * Adds all of the libraries or none, and returns their names. `replaces` allows overwriting a library of the same
   * name, and `removesOthers` deletes all existing libraries. Errors: ERR for an invalid library or a name conflict.
   */
  add(
    sources: readonly Buffer[],
    { replaces, removesOthers }: { replaces: boolean; removesOthers: boolean },
  ): string[] {
    const libraries = new Map(removesOthers ? [] : this.libraries);
    // Copy each source out of Node's buffer pool, because the cached library would keep the whole pool alive.
    const added = sources.map((source) => this.#load(unpooled(Buffer.from(source))));
    for (const library of added) {
      if (libraries.has(library.name) && !replaces)
        throw new RedisError(`ERR Library '${library.name}' already exists`);
      // Remove the replaced library first, so that its function names do not count as taken.
      libraries.delete(library.name);
      const takenNames = new Set(
        [...libraries.values()].flatMap(({ functions }) => functions.map(({ name }) => name.toLowerCase())),
      );
      const duplicate = library.functions.find(({ name }) => takenNames.has(name.toLowerCase()));
      if (duplicate !== undefined) throw new RedisError(`ERR Function ${duplicate.name} already exists`);
      libraries.set(library.name, library);
    }
    // Limit the total size, because the getter `libraries` loads all of them without a pause.
    const totalBytes = [...libraries.values()].reduce((sum, { source }) => sum + source.length, 0);
    if (totalBytes > SMALL_VALUE_BYTES)
      throw new RedisError(`ERR VALUE_TOO_LARGE the libraries can have ${SMALL_VALUE_BYTES} bytes together`);
    this.#write(libraries, added);
    return added.map(({ name }) => name);
  }

  /** Errors: ERR if there is no such library. */
  delete(name: string): void {
    const libraries = new Map(this.libraries);
    if (!libraries.delete(name)) throw new RedisError('ERR Library not found');
    this.#write(libraries);
  }

  clear(): void {
    this.#write(new Map());
  }

  /** Makes the stored map match `libraries`: deletes the fields of all other libraries, and writes only `added`. */
  #write(libraries: ReadonlyMap<string, Library>, added: readonly Library[] = []): void {
    const map = this.#store.reservedMap(LIBRARIES);
    this.#store.atomically(() => {
      for (const field of map.fields()) if (!libraries.has(field.slice(FIELD_PREFIX.length))) map.delete(field);
      for (const { name, source } of added) map.set(FIELD_PREFIX + name, storedValueOf(source));
    });
    this.#remember(libraries);
  }

  /** Checks the first line of a library, and runs the library to learn its functions. Errors: ERR if it is invalid. */
  #load(source: Buffer): Library {
    const [, engine, options = ''] = FIRST_LINE.exec(source.toString('latin1')) ?? [];
    if (engine === undefined) throw new RedisError('ERR Missing library metadata');
    if (engine.toLowerCase() !== 'lua') throw new RedisError(`ERR Engine '${engine}' not found`);
    const [option = '', ...others] = options.trim().split(/\s+/);
    const name = option.slice('name='.length);
    if (!option.startsWith('name=')) throw new RedisError('ERR Library name was not given');
    if (others.length > 0) throw new RedisError(`ERR Invalid metadata value given: ${others[0]}`);
    if (!NAME.test(name))
      throw new RedisError(
        'ERR Library names can only contain letters, numbers, or underscores(_) and must be at least one character long',
      );
    const hash = sha1(source);
    const functions = functionsIn(this.#scripts.functionsOf(LOADER, hash, source));
    if (functions.length === 0) throw new RedisError('ERR No functions registered');
    return { name, source, hash, functions };
  }
}

/** Converts the result of `Scripts.functionsOf`: a list with [name, description, flags] for each function. */
function functionsIn(described: unknown): LibraryFunction[] {
  return itemsOf(described).map((each) => {
    const [name, description, flags = []] = itemsOf(each);
    return {
      name: typeof name === 'string' ? name : '',
      description: typeof description === 'string' ? description : undefined,
      flags: itemsOf(flags).map(String),
    };
  });
}

/** The items of a Lua list. An empty Lua table is encoded as an object, so anything but an array counts as empty. */
function itemsOf(value: unknown): readonly unknown[] {
  return Array.isArray(value) ? (value as readonly unknown[]) : [];
}
