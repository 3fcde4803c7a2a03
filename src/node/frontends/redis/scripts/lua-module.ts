/**
 * Loads the original interpreter of Lua 5.1. The package `wasmoon-lua5.1` contains it, compiled to WebAssembly with
 * Emscripten. Each instance has its own memory, and can call only the functions that the node gives it.
 *
 * A script can take control of its instance: through bugs of Lua 5.1, such as CVE-2014-5461 and CVE-2025-49844, it can
 * write anywhere in this memory. So an instance receives no functions for files, the environment or other programs. The
 * JavaScript of the package would provide them, and is therefore not used.
 *
 * WebAssembly cannot be interrupted from outside. So the code is *metered* when it is loaded: `meterLoops` rewrites all
 * loops to call an imported function regularly, which throws once the script's time is up.
 *
 * Cost: the first instance takes about 40 ms, each further one 3 ms and 1 MB.
 */
import { readFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { PACKAGE_FOLDER } from '../../../runtime/package-folder.js';
import { meterLoops } from './metered-loops.js';
import { withoutStack } from '../../../../base/shared-error.js';

/** The functions of Lua's C interface that are used. Pointers are positions in the memory. */
export interface LuaFunctions {
  malloc(bytes: number): number;
  realloc(pointer: number, bytes: number): number;
  free(pointer: number): void;
  lua_newstate(allocate: number, data: number): number;
  luaL_openlibs(state: number): void;
  luaL_loadbuffer(state: number, source: number, length: number, name: number): number;
  lua_pcall(state: number, parameters: number, results: number, handler: number): number;
  lua_checkstack(state: number, count: number): number;
  lua_gettop(state: number): number;
  lua_settop(state: number, top: number): void;
  luaL_where(state: number, level: number): void;
  lua_concat(state: number, count: number): void;
  lua_error(state: number): never;
  lua_type(state: number, index: number): number;
  lua_toboolean(state: number, index: number): number;
  lua_typename(state: number, type: number): number;
  lua_objlen(state: number, index: number): number;
  lua_insert(state: number, index: number): void;
  lua_getmetatable(state: number, index: number): number;
  lua_setmetatable(state: number, index: number): number;
  luaL_checknumber(state: number, index: number): number;
  luaL_checklstring(state: number, index: number, length: number): number;
  lua_tonumber(state: number, index: number): number;
  lua_tolstring(state: number, index: number, length: number): number;
  lua_pushnil(state: number): void;
  lua_pushvalue(state: number, index: number): void;
  lua_pushboolean(state: number, value: number): void;
  lua_pushnumber(state: number, value: number): void;
  lua_pushlstring(state: number, bytes: number, length: number): void;
  lua_pushlightuserdata(state: number, pointer: number): void;
  lua_pushcclosure(state: number, work: number, values: number): void;
  lua_createtable(state: number, items: number, fields: number): void;
  lua_rawget(state: number, table: number): void;
  lua_rawset(state: number, table: number): void;
  lua_rawgeti(state: number, table: number, index: number): void;
  lua_rawseti(state: number, table: number, index: number): void;
  lua_next(state: number, table: number): number;
}

/** Everything that an instance exports. */
interface Exports extends LuaFunctions {
  readonly memory: { readonly buffer: ArrayBuffer; grow(pages: number): number };
  readonly __indirect_function_table: FunctionTable;
  __wasm_call_ctors(): void;
  emscripten_stack_init(): void;
  emscripten_stack_get_current(): number;
  _emscripten_stack_restore(pointer: number): void;
  setThrew(isThrown: number, value: number): void;
}

interface FunctionTable {
  readonly length: number;
  get(index: number): (...values: number[]) => void;
  set(index: number, work: unknown): void;
  grow(count: number): number;
}

/** The numbers of parameters and results of a function. */
interface Signature {
  readonly parameters: number;
  readonly results: 0 | 1;
}

type Imports = Readonly<Record<string, Readonly<Record<string, unknown>>>>;

/** The compiled code, which all instances share. Opaque: the property exists only in the type. */
export interface CompiledLua {
  readonly isCompiled: true;
}

/** The part of WebAssembly's interface that is used here. The types of Node.js lack it. */
declare const WebAssembly: {
  readonly Module: (new (bytes: Uint8Array) => CompiledLua) & {
    imports(module: CompiledLua): readonly { readonly module: string; readonly name: string }[];
  };
  readonly Instance: new (module: CompiledLua, imports: Imports) => { readonly exports: unknown };
  compile(bytes: Uint8Array): Promise<CompiledLua>;
};

const PAGE_BYTES = 64 << 10;
/** Thrown when Lua calls `longjmp`, with which C code leaves several functions at once. */
const JUMP = withoutStack(new Error('longjmp'));

/** Reads and compiles Lua. */
export async function compileLua(): Promise<CompiledLua> {
  const require = createRequire(join(PACKAGE_FOLDER, 'package.json'));
  const original = await readFile(require.resolve('wasmoon-lua5.1/dist/liblua5.1.wasm'));
  // Choose the import that metered loops call. A new import would shift all function indexes, so reuse the clock, to
  // which `#imports` adds the time check. All imports are functions, so the clock's position among them is also its
  // function index.
  const imports = WebAssembly.Module.imports(await WebAssembly.compile(original));
  const clock = imports.findIndex(({ name }) => name === 'emscripten_date_now');
  return WebAssembly.compile(meterLoops(original, clock));
}

export class LuaInstance {
  readonly functions: LuaFunctions;
  readonly #exports: Exports;
  /** The entries of the function table that were used. Reading the table takes longer than a short script. */
  readonly #callees = new Map<number, (...values: number[]) => void>();
  #bytes: Buffer;
  #view: DataView;

  /** @param checkTime is called regularly during all work of the instance, and may throw to end it */
  constructor(module: CompiledLua, checkTime: () => void) {
    const { exports } = new WebAssembly.Instance(module, this.#imports(module, checkTime));
    this.functions = this.#exports = exports as Exports;
    this.#bytes = Buffer.from(this.#exports.memory.buffer);
    this.#view = new DataView(this.#exports.memory.buffer);
    this.#exports.emscripten_stack_init();
    this.#exports.__wasm_call_ctors();
  }

  /** The memory of the instance. Growing replaces the array, so it must not be kept across calls into Lua. */
  get bytes(): Buffer {
    return this.#bytes;
  }

  /** A view of `bytes`. */
  get view(): DataView {
    return this.#view;
  }

  /**
   * Makes a JavaScript function callable from C, and returns its function pointer. All parameters and results are
   * integers with 32 bits.
   */
  pointerTo(work: (this: void, ...values: number[]) => number | void, { parameters, results }: Signature): number {
    const { exports } = new WebAssembly.Instance(adapter(parameters, results), { e: { f: work } });
    const table = this.#exports.__indirect_function_table;
    const index = table.grow(1);
    table.set(index, (exports as Readonly<Record<'f', unknown>>).f);
    return index;
  }

  /** Builds the imports of the module. Only the essential ones are implemented; all others throw when called. */
  #imports(module: CompiledLua, checkTime: () => void): Imports {
    const env: Record<string, unknown> = {
      emscripten_date_now() {
        checkTime();
        return Date.now();
      },
      emscripten_resize_heap: (bytes: number) => this.#grow(bytes >>> 0),
      // Emscripten routes a call through this import if it may end in `longjmp`. "vii" means void (int, int).
      invoke_vii: (index: number, first: number, second: number) => this.#catchJump(index, first, second),
      _emscripten_throw_longjmp() {
        throw JUMP;
      },
    };
    // Return an error code, so that the C library sees no environment variables.
    const wasi: Record<string, unknown> = { environ_sizes_get: () => 1 };
    for (const { module: source, name } of WebAssembly.Module.imports(module)) {
      const functions = source === 'env' ? env : wasi;
      functions[name] ??= () => {
        throw new Error(`scripts cannot use ${name}`);
      };
    }
    return { env, wasi_snapshot_preview1: wasi };
  }

  /** Grows the memory to at least this size, and by at least an eighth. Returns 1, or 0 if there is no more memory. */
  #grow(bytes: number): number {
    const { memory } = this.#exports;
    const missing = Math.max(bytes - this.#bytes.length, this.#bytes.length >> 3);
    try {
      memory.grow(Math.ceil(missing / PAGE_BYTES));
    } catch {
      return 0;
    }
    this.#bytes = Buffer.from(memory.buffer);
    this.#view = new DataView(memory.buffer);
    return 1;
  }

  /**
   * Emscripten's emulation of "setjmp", which Lua uses to catch errors. Calls the C function with the pointer `index`.
   * If that function calls `longjmp`, restores the C stack, and reports the jump to the C caller with `setThrew`.
   */
  #catchJump(index: number, first: number, second: number): void {
    const exports = this.#exports;
    const stack = exports.emscripten_stack_get_current();
    let callee = this.#callees.get(index);
    if (callee === undefined) this.#callees.set(index, (callee = exports.__indirect_function_table.get(index)));
    try {
      callee(first, second);
    } catch (error) {
      if (error !== JUMP) throw error;
      exports._emscripten_stack_restore(stack);
      exports.setThrew(1, 0);
    }
  }
}

/**
 * Assembles a tiny module that imports the function `e.f` and exports it again. This turns a JavaScript function into a
 * WebAssembly function, the only kind that a function table accepts.
 */
function adapter(parameters: number, results: number): CompiledLua {
  const [int32, functionType] = [0x7f, 0x60];
  const int32s = (count: number): number[] => [count, ...Array<number>(count).fill(int32)];
  const name = (letter: string): number[] => [1, letter.charCodeAt(0)];
  // A section is its ID, its size, and its number of entries, which is 1 here.
  const section = (id: number, entry: readonly number[]): number[] => [id, entry.length + 1, 1, ...entry];
  // The kind "function" (0) and the index 0. That is a type index in the import, and a function index in the export.
  const firstFunction = [0, 0];
  const magicAndVersion = [0, 0x61, 0x73, 0x6d, 1, 0, 0, 0];
  const types = section(1, [functionType, ...int32s(parameters), ...int32s(results)]);
  const imports = section(2, [...name('e'), ...name('f'), ...firstFunction]);
  const exports = section(7, [...name('f'), ...firstFunction]);
  return new WebAssembly.Module(Uint8Array.of(...magicAndVersion, ...types, ...imports, ...exports));
}
