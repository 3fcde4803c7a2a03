/** A lab of up to three regions, in which Redis commands edit strings. */
import { BITMAPS } from '../../../src/node/frontends/redis/commands/bitmaps.js';
import { STRINGS } from '../../../src/node/frontends/redis/commands/strings.js';
import { Strings } from '../../../src/node/frontends/redis/strings/strings.js';
import { Lab } from '../lab.js';

const IGNORED = new Proxy({}, { get: () => () => undefined });

/** Runs a Redis command on a string. */
export function run({ store }, ...words) {
  const request = {
    count: words.length,
    key: (i) => words[i],
    text: (i) => `${words[i]}`,
    word: (i) => `${words[i]}`,
    integer: (i) => words[i],
    bigint: (i) => BigInt(words[i]),
    clamped: (i) => words[i],
    length: (i) => Buffer.byteLength(words[i]),
    bytesAt: (i) => Buffer.from(words[i]),
  };
  ({ ...STRINGS, ...BITMAPS })[words[0]].run({ store, strings: new Strings(store), reply: IGNORED }, request);
}

export function aCluster(count = 2, options = {}) {
  const lab = new Lab();
  const nodes = ['us', 'eu', 'ap'].slice(0, count).map((name) => lab.start(name, options[name]));
  for (const [i, node] of nodes.entries()) for (const other of nodes.slice(0, i)) lab.link(node, other);
  lab.run(2000);
  const messages = (kind) => lab.sent.filter(([first]) => first === kind);
  /** The bytes of all frames that a change causes. */
  const bytesOf = (change) => {
    lab.sent.length = 0;
    change();
    lab.run(300);
    return lab.sent.reduce((sum, { length }) => sum + length, 0);
  };
  return { lab, nodes, messages, bytesOf };
}
