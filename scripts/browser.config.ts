/**
 * Builds the client for web pages: one module that bundlers use in place of `dist/client/sdk.js` (see `browser` in
 * package.json). It is a sixth smaller than what the bundler of an application can make of the separate modules, because
 * only this package knows which names are internal, and which code only nodes need.
 *
 * Functions and variables keep their names, so that stacks are readable until the application minifies its code.
 * test/client/browser-build.test.ts compares the result with the client for Node.js.
 */
import { resolve } from 'node:path';
import { defineConfig, type Plugin } from 'vite';
import { ItemCode, Op } from '../src/protocol/methods.js';
import { packedSchema } from './packed-schema.js';

/**
 * Names of properties that are shortened. None may be part of the API, of an operand, or of the platform, and none may be
 * looked up by a string. Nouns that could become the field of an operand, such as `method`, are therefore left out: a
 * name that is missing here only costs a few bytes.
 */
const INTERNAL_NAMES = `
  abandon acked addWrite answeredUpTo any areWaiting attach beginSession buffered byte calledAt calls cancel
  cancelTimeout check closed closeSnapshot closingError conditions confirm connectionProblem declaration
  declareCollection define deliver dependentCalls detach document done drop dropIfUnwanted effect emit encoded end
  endTurn events executedUpTo expiry failed failures field finish flush flushSoon flushWhenRoom forget found handle
  hello highestAnswered ignore int interrupt isBusy isCancelled isCollected isConnected isEmpty isInternal isKnown
  isNested isObject isResumed keep keyOf kind label lastId lastProblem lastProcess lastToken listener ms newBatch
  noteCalled noteExecuted noteReceived numberOf operation partsForNewIds ping pong position prepareMove probe problem
  problems promise promised queuedCount readDone readFailed readOfKey ready received refusalOf refuse refused release
  removeAbortListener removeCall repeatShare repeatShares repetitions replaceItems request rest restart result resume
  scheduleSearch sendBatch sendBye sent sequence sessionToken setDocument settle shareRecord silent sink snapshotRead
  start stateSum stop string subscriptionCount subscriptionInterrupted subscriptionRefused subscriptionValue target
  targetNumber turn uint unanswered unpause unsubscribe updateDocument waitForRoom wantsTokens welcome welcomed
  whenIdle why whyUnsent withNewStack write writeFailed writeResult writesDone`;

/** States and kinds that the client only compares, and that become numbers. None may be part of the API or of a message. */
const INTERNAL_STRINGS = 'accepted dialling greeted new paused pausing read stopped subscription waiting write'.split(
  ' ',
);

function withShortStrings(code: string): string {
  return code.replaceAll(/'(\w+)'/g, (quoted, text: string) =>
    INTERNAL_STRINGS.includes(text) ? String(INTERNAL_STRINGS.indexOf(text)) : quoted,
  );
}

/** Modules that pages have in a smaller form. Only that form may import the original. */
const REPLACED: Readonly<Record<string, string>> = {
  [resolve('src/base/bytes.js')]: resolve('src/base/small-bytes.ts'),
};

const forPages: Plugin = {
  name: 'for pages',
  enforce: 'pre',
  resolveId(id, importer = '') {
    const replacement = REPLACED[resolve(importer, '..', id)];
    return replacement === resolve(importer) ? undefined : replacement;
  },
  load: (id) => (id === resolve('src/crdt/schema.ts') ? packedSchema() : undefined),
  transform: (code, id) =>
    (id.startsWith(resolve('src/client')) ? withShortStrings(code) : code)
      .replace('IN_PAGE: boolean = false', 'IN_PAGE = true')
      .replace(/^const STORE = \{.*?^\} as const;/ms, "import { STORE } from '../crdt/schema.js';")
      // Shorter than its digits in the table of types.
      .replace(String(Number.MAX_SAFE_INTEGER), 'Number.MAX_SAFE_INTEGER')
      // The numbers themselves, so that their tables can be dropped.
      .replaceAll(/\bOp\.(\w+)\.(\w+)/g, (_, type: 'store', name: 'find') => String(Op[type][name]))
      .replaceAll(/\bItemCode\.(\w+)/g, (_, name: 'ping') => String(ItemCode[name]))
      // The reader for pages has no limits for texts.
      .replaceAll(/\breader\.string\(MAX_\w+\)/g, 'reader.string()')
      // Only exported constants are replaced by their values.
      .replaceAll(/^const [A-Z_\d]+ = /gm, 'export $&'),
};

/** Parts of code that a minifier keeps or repeats: texts, properties, calls, keywords and numbers. */
const LASTING = /"[^"]*"|`[^`]*`|\.\w+|\w+\(|\b(?:if|let|for|of|return|throw|typeof|try|catch|new|void|\d+)\b/;

/** Code without its spaces and the names of its variables. */
function shapeOf(code: string): string {
  const parts = new RegExp(`${LASTING.source}|(\\w+)|\\s+`, 'g');
  return code.replaceAll(parts, (part, name?: string) => (name === undefined ? part.trim() : 'x'));
}

/**
 * Turns the functions of the module into arrow functions, and puts them first, where they exist before any code runs.
 * They then compress about 180 bytes better than between the classes. Similar code compresses best side by side,
 * so the functions are sorted by their shape, and the table of types comes before all code.
 */
const arrowFunctions: Plugin = {
  name: 'arrow functions',
  renderChunk(code) {
    const [table, functions, others]: [string[], string[], string[]] = [[], [], []];
    for (const node of this.parse(code).body) {
      const text = code.slice(node.start, node.end);
      if (/^\w+ tables = /.test(text)) table.push(text);
      // Arrow functions cannot yield, and have no `this` or `arguments`.
      else if (node.type !== 'FunctionDeclaration' || node.generator || /\b(?:this|arguments)\b/.test(text))
        others.push(text);
      else {
        const head = code.slice(node.id?.end, node.body?.start);
        const body = code.slice(node.body?.start, node.end);
        functions.push(`var ${node.id?.name} = ${node.async ? 'async ' : ''}${head.trim()} => ${body};`);
      }
    }
    functions.sort((a, b) => (shapeOf(a) < shapeOf(b) ? -1 : 1));
    return [...table, ...functions, ...others].join('\n');
  },
};

export default defineConfig({
  logLevel: 'warn',
  publicDir: false,
  plugins: [forPages, arrowFunctions],
  // Otherwise tsconfig.json decides how class fields are compiled.
  oxc: false,
  build: {
    target: 'es2022',
    outDir: 'dist/client',
    emptyOutDir: false,
    rolldownOptions: {
      input: 'src/client/sdk.ts',
      // Only code for Node.js loads these. It is dropped, but they would still become chunks.
      external: ['ws', /handshake-failure/],
      preserveEntrySignatures: 'strict',
      checks: { pluginTimings: false },
      tsconfig: false,
      treeshake: { propertyReadSideEffects: false, manualPureFunctions: ['Reflect.get'] },
      transform: {
        typescript: { removeClassFieldsWithoutInitializer: true },
        assumptions: { setPublicClassFields: true },
      },
      optimization: { inlineConst: { mode: 'all', pass: 3 } },
      output: {
        entryFileNames: 'browser-sdk.js',
        comments: { jsdoc: false },
        minify: {
          compress: true,
          mangle: false,
          mangleProps: { include: new RegExp(`^(?:${INTERNAL_NAMES.trim().split(/\s+/).join('|')})$`) },
          codegen: { removeWhitespace: false },
        },
      },
    },
  },
});
