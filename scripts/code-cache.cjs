/**
 * Keeps the compiled code of CommonJS modules in `.cache/code`, which saves a fifth of the start of each server in the
 * tests. Node.js 20 has no such cache of its own.
 *
 * V8 compares only the length of a source with that of the cached one, so the name of an entry has a checksum.
 */
const { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } = require('node:fs');
const Module = require('node:module');
const path = require('node:path');
const { cachedDataVersionTag } = require('node:v8');
const { Script } = require('node:vm');
const { crc32 } = require('node:zlib');

/** Stands for the version and the flags of V8. */
const TAG = cachedDataVersionTag();
const FOLDER = path.join(__dirname, '../.cache/code', String(TAG));
/** Cached code cannot call `import()`. Node.js must also see ES modules and executables itself. */
const NOT_CACHED = /\bimport\(|^(?:import|export) |^#!/m;

/** The scripts that were not in the cache, by the paths of their entries. */
const missing = new Map();
const compile = Reflect.get(Module.prototype, '_compile');

Reflect.set(Module.prototype, '_compile', function compileWithCache(source, filename, format) {
  if (format === 'module' || NOT_CACHED.test(source)) return compile.call(this, source, filename, format);
  const entry = path.join(FOLDER, `${crc32(filename)}-${crc32(source)}`);
  const cachedData = existsSync(entry) ? readFileSync(entry) : undefined;
  const script = new Script(Module.wrap(source), { filename, cachedData });
  if (cachedData === undefined) missing.set(entry, script);
  this.compiled = script.runInThisContext();
  // Node.js supplies `require` and the other arguments.
  return compile.call(this, 'return module.compiled.apply(this, arguments);', filename, format);
});

/** Adds the missing modules to the cache, with all functions that have run so far. */
exports.save = () => {
  if (cachedDataVersionTag() !== TAG) return;
  try {
    mkdirSync(FOLDER, { recursive: true });
    for (const [entry, script] of missing) {
      // No other process may read half of an entry.
      writeFileSync(`${entry}.${process.pid}`, script.createCachedData());
      renameSync(`${entry}.${process.pid}`, entry);
    }
  } catch {
    // Some tests start a server that may not write here.
  }
};
