/**
 * Loads the sources of the node and the SDK into a simulated environment. Their globals and a few whole modules are
 * substituted (substitutes.ts), so nothing global changes, and the product needs no hooks for the simulator.
 *
 * Each process has its own instance of every module with state. The other modules are shared, because V8 optimises
 * code poorly once its classes exist many times. `isolatesAll` shares nothing, and must give the same runs.
 */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { posix } from 'node:path';
import { fileURLToPath } from 'node:url';
import { compileFunction } from 'node:vm';
import { build } from 'vite';
import type * as assertions from '../../../src/base/assert.js';
import type * as sdk from '../../../src/client/index.js';
import type * as rights from '../../../src/node/cluster/frozen-rights.js';
import type * as nodes from '../../../src/node/create-node.js';
import type * as counters from '../../../src/store/data-types/handles/counter.js';
import type * as rows from '../../../src/store/replica/rows/row-policy.js';
import { type Environment, globalsOf, substitutesOf } from './substitutes.js';

const SOURCES = fileURLToPath(new URL('../../../src/', import.meta.url));
/** A variable, a constant that is not named as one, an empty collection, or a static field. */
const STATE = /^(export )?(let |const [a-z]|const .* = (new (Map|Set)\b.*\(\)|\[\]);)|^ +static [#\w ]+[:=]/m;
/** Their variables are scratch buffers, which no step leaves in use. */
const PURE_LAYERS = /^(base\/(?!long-work)|crdt|store|sync|protocol)/;
/** The last one fills the others while it loads. A bug can edit a type, so with bugs each process has its own. */
const REGISTRIES = ['crdt/registry.ts', 'store/data-types/data-type.ts', 'store/data-types/handle-source.ts'];

interface Entries {
  'base/assert.js': typeof assertions;
  'client/index.js': typeof sdk;
  'node/cluster/frozen-rights.js': typeof rights;
  'node/create-node.js': typeof nodes;
  'store/data-types/handles/counter.js': typeof counters;
  'store/replica/rows/row-policy.js': typeof rows;
}

/** Replaces a text in a file of src/, to reintroduce a bug. */
export type Edit = readonly [file: string, from: string | RegExp, to: string];
type Bugs = Readonly<Record<string, { readonly edits: readonly Edit[] }>>;
type Exports = Record<string, unknown>;

interface Module {
  readonly path: string;
  readonly code: string;
  hasState: boolean;
  run?: (exports: Exports) => void;
  /** What importers get. With state, its getters lead to the instance of the running process. */
  exports?: Exports;
}

export class Program {
  static #unedited: Promise<Program> | undefined;
  /** The one of `withBugs` that the next worlds have. */
  bug = '';
  /** The world that runs now. */
  environment!: Environment;
  readonly #modules: ReadonlyMap<string, Module>;
  readonly #globals = globalsOf(() => this.environment);
  readonly #substitutes = substitutesOf(() => this.environment, this.#globals);
  readonly #requireLibrary = createRequire(SOURCES);
  readonly #loading: Module[] = [];

  private constructor(modules: readonly Module[]) {
    this.#modules = new Map(modules.map((module) => [module.path, module]));
    for (const path of Object.keys(this.#substitutes))
      if (path.endsWith('.js') && !this.#modules.has(path))
        throw new Error(`src/${path} is gone: update the simulator`);
  }

  static async load(edits: readonly Edit[] = []): Promise<Program> {
    if (edits.length === 0) return (Program.#unedited ??= Program.withBugs({}));
    return Object.assign(await Program.withBugs({ edited: { edits } }), { bug: 'edited' });
  }

  /** Compiling and optimising a program takes longer than finding a bug, so bugs share all that they do not edit. */
  static async withBugs(bugs: Bugs): Promise<Program> {
    return new Program(await compile(bugs));
  }

  /** The same program, without any shared module. */
  isolatesAll(): Program {
    return new Program([...this.#modules.values()].map(({ path, code }) => ({ path, code, hasState: true })));
  }

  /** Imports a module into the running process. */
  import<Path extends keyof Entries>(path: Path): Entries[Path] {
    if (path === 'node/create-node.js') this.#require('store/data-types/handle-source.js');
    return this.#require(path) as Entries[Path];
  }

  #require(path: string): object {
    const module = this.#modules.get(path);
    if (path in this.#substitutes || module === undefined)
      return this.#substitutes[path] ?? (this.#requireLibrary(path) as object);
    if (module.exports !== undefined && !module.hasState) return module.exports;
    const instance = this.#instanceOf(module);
    return (module.exports ??= module.hasState ? this.#dispatcherOf(module, Object.keys(instance)) : instance);
  }

  #dispatcherOf(module: Module, names: readonly string[]): Exports {
    const exports = Object.create({}) as Exports;
    for (const name of names) {
      const get = (): unknown => {
        const value = this.#instanceOf(module)[name];
        // A module that takes an object from this one while it loads may keep it.
        if (this.#loading.length > 0 && Object(value) === value) this.#loading.at(-1)!.hasState = true;
        return value;
      };
      Object.defineProperty(exports, name, { get, enumerable: true });
    }
    return exports;
  }

  #instanceOf(module: Module): Exports {
    const { modules } = this.environment.loop.current;
    let exports = modules.get(module);
    if (exports !== undefined) return exports;
    // With a common prototype, V8 would turn the exports of many modules into dictionaries.
    modules.set(module, (exports = Object.create({}) as Exports));
    this.#loading.push(module);
    try {
      const variant = this.#modules.get(variantOf(module.path, this.bug)) ?? module;
      (variant.run ??= this.#link(variant))(exports);
    } finally {
      this.#loading.pop();
    }
    return exports;
  }

  #link({ path, code }: Module): (exports: Exports) => void {
    const require = (name: string): object =>
      this.#require(name.startsWith('.') ? posix.join(posix.dirname(path), name) : name);
    // V8 inlines only the real `Math`.
    const names = Object.keys(this.#globals).filter((name) => code.includes(name === 'Math' ? 'Math.random' : name));
    const run = compileFunction(`'use strict';{${code}\n}`, ['exports', 'require', ...names], { filename: path });
    return (exports) => void run(exports, require, ...names.map((name) => this.#globals[name]));
  }
}

/** The path of a file as a bug has edited it. */
function variantOf(path: string, bug: string): string {
  return path.replace(/\.[jt]s$/, `--${bug}$&`);
}

/** The text of each variant, by its absolute path. */
function applyEdits(bugs: Bugs): Map<string, string> {
  const variants = new Map<string, string>();
  for (const [bug, { edits }] of Object.entries(bugs))
    for (const [file, from, to] of edits) {
      const id = SOURCES + variantOf(file, bug);
      const text = variants.get(id) ?? readFileSync(SOURCES + file, 'utf8');
      variants.set(id, text.replace(from, to));
      if (variants.get(id) === text) throw new Error(`src/${file} no longer contains ${from}: update the known bug`);
    }
  return variants;
}

/** Translates each source file and each variant into a CommonJS module. */
async function compile(bugs: Bugs): Promise<Module[]> {
  const variants = applyEdits(bugs);
  const withState = new Set(Object.values(bugs).flatMap(({ edits }) => edits.map(([file]) => file)));
  if (variants.size > 0) for (const path of REGISTRIES) withState.add(path);
  const resolveId = (id: string): string | undefined => (variants.has(id) ? id : undefined);
  const transform = (text: string, id: string): void => {
    const path = id.slice(SOURCES.length);
    if (!PURE_LAYERS.test(path) && STATE.test(text)) withState.add(path);
  };
  const result = await build({
    configFile: false,
    logLevel: 'error',
    plugins: [
      {
        name: 'edits',
        enforce: 'pre',
        transform,
        resolveId: { filter: { id: /--/ }, handler: resolveId },
        load: { filter: { id: /--/ }, handler: (id) => variants.get(id) },
      },
    ],
    build: {
      ssr: true,
      write: false,
      rolldownOptions: {
        input: [`${SOURCES}node/create-node.ts`, `${SOURCES}client/index.ts`, ...variants.keys()],
        output: {
          format: 'cjs',
          preserveModules: true,
          preserveModulesRoot: SOURCES,
          entryFileNames: '[name].js',
          dynamicImportInCjs: false,
          topLevelVar: false,
        },
      },
    },
  });
  const { output } = result as unknown as { output: { fileName: string; code: string }[] };
  return output.map(({ fileName: path, code }) => ({ path, code, hasState: withState.has(path.replace(/js$/, 'ts')) }));
}
