/**
 * Reads the optional first line of a script (the shebang), which names its language and flags: `#!lua flags=no-writes`.
 */
import { RedisError } from '../resp/redis-error.js';

/** The accepted flags. Only `no-writes` and `allow-oom` have an effect. The empty one results from `flags=`. */
const FLAGS: ReadonlySet<string> = new Set([
  '',
  'no-writes',
  'allow-oom',
  'allow-stale',
  'no-cluster',
  'allow-cross-slot-keys',
]);

const MAX_LINE_BYTES = 4096;
const [HASH, BANG] = [0x23, 0x21];

/** The flags of a script; undefined if it has no shebang. Errors: ERR for an invalid shebang. */
export function flagsOf(source: Buffer): readonly string[] | undefined {
  if (source[0] !== HASH || source[1] !== BANG) return undefined;
  const end = source.includes('\n') ? source.indexOf('\n') : source.length;
  if (end > MAX_LINE_BYTES) throw new RedisError(`ERR the shebang can have at most ${MAX_LINE_BYTES} bytes`);
  const line = source.toString('utf8', '#!'.length, end);
  const [language, ...options] = line.trim().split(/\s+/);
  if (language?.toLowerCase() !== 'lua') throw new RedisError(`ERR Unexpected engine in script shebang: ${language}`);
  const flags = options.flatMap((option) => {
    const [name, value = ''] = option.split('=');
    if (name === 'flags') return value.split(',');
    // Ignore `name=…`, which gives the name of a function library.
    if (name === 'name') return [];
    throw new RedisError(`ERR Unknown lua shebang option: ${option}`);
  });
  const unknown = flags.find((flag) => !FLAGS.has(flag));
  if (unknown !== undefined) throw new RedisError(`ERR Unexpected flag in script shebang: ${unknown}`);
  return flags;
}
