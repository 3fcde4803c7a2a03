/**
 * Builds the client for web pages: one module that bundlers use in place of `dist/client/sdk.js` (see `browser` in
 * package.json). It is a sixth smaller than what the bundler of an application can make of the separate modules, because
 * only this package knows which names are internal, and which code only nodes need.
 *
 * Functions and variables keep their names, so that stacks are readable until the application minifies its code.
 * test/client/browser-build.test.ts compares the result with the client for Node.js.
 */
import { resolve } from 'node:path';
import { build, defineConfig, type ESTree, minifySync, type Plugin } from 'vite';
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

/** Inserts the numbers of operations, so that their tables can be dropped. */
function withCodes(code: string): string {
  return code
    .replaceAll(/\bOp\.(\w+)\.(\w+)/g, (_, type: 'store', name: 'find') => String(Op[type][name]))
    .replaceAll(/\bItemCode\.(\w+)/g, (_, name: 'ping') => String(ItemCode[name]));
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
    withCodes(id.startsWith(resolve('src/client')) ? withShortStrings(code) : code)
      .replace('IN_PAGE: boolean = false', 'IN_PAGE = true')
      .replace(/^const STORE = \{.*?^\} as const;/ms, "import { STORE } from '../crdt/schema.js';")
      // Shorter than its digits in the table of types.
      .replace(String(Number.MAX_SAFE_INTEGER), 'Number.MAX_SAFE_INTEGER')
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

/** Orders pieces of code so that each one shares as much as possible with the few before it. */
function bySimilarity(pieces: readonly string[]): string[] {
  const [runLength, lookBack] = [8, 3];
  const left = pieces.map((text) => {
    const shape = shapeOf(text);
    return { text, runs: new Set(Array.from(shape, (_, i) => shape.slice(i, i + runLength))) };
  });
  const ordered = left.splice(0, 1);
  while (left.length > 0) {
    const recent = new Set(ordered.slice(-lookBack).flatMap(({ runs }) => [...runs]));
    const scores = left.map(({ runs }) => [...runs].filter((run) => recent.has(run)).length / Math.sqrt(runs.size));
    ordered.push(...left.splice(scores.indexOf(Math.max(...scores)), 1));
  }
  return ordered.map(({ text }) => text);
}

/** The code of a statement. If it declares a class, its methods follow its fields, ordered by similarity. */
function withOrderedMethods(code: string, node: ESTree.Node): string {
  const textOf = ({ start, end }: ESTree.Node): string => code.slice(start, end);
  const value = node.type === 'VariableDeclaration' ? node.declarations[0]?.init : undefined;
  if (value?.type !== 'ClassExpression') return textOf(node);
  const { body, start, end } = value.body;
  const fields = body.filter(({ type }) => type !== 'MethodDefinition').map(textOf);
  const methods = body.filter(({ type }) => type === 'MethodDefinition').map(textOf);
  return [code.slice(node.start, start + 1), ...fields, ...bySimilarity(methods), code.slice(end - 1, node.end)].join(
    '\n',
  );
}

/**
 * Turns the functions of the module into arrow functions, and puts them first, where they exist before any code runs.
 * They then compress about 180 bytes better than between the classes. Similar code compresses best side by side,
 * so the functions are ordered by similarity, and the table of types comes before all code.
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
        others.push(withOrderedMethods(code, node));
      else {
        const head = code.slice(node.id?.end, node.body?.start);
        const body = code.slice(node.body?.start, node.end);
        functions.push(`var ${node.id?.name} = ${node.async ? 'async ' : ''}${head.trim()} => ${body};`);
      }
    }
    return [...table, ...bySimilarity(functions), ...others].join('\n');
  },
};

const PARTITIONS_FILE = 'browser-partitions.js';
const MINIFY = { compress: true, mangle: false, codegen: { removeWhitespace: false } };

/**
 * Shortens the internal names, and builds the code for partitions with the same short names. That code shares no module
 * with the client, so pages that never load it do not pay for the functions that it needs.
 */
const shortNames: Plugin = {
  name: 'short names',
  async generateBundle(_, bundle) {
    const client = bundle['browser-sdk.js'] as { code: string };
    const include = new RegExp(`^(?:${INTERNAL_NAMES.trim().split(/\s+/).join('|')})$`);
    const { code, mangleCache: cache = {} } = minifySync('sdk.js', client.code, {
      ...MINIFY,
      module: true,
      mangleProps: { include },
    });
    // Vite wraps a dynamic import in this function. Unless one is in scope, it adds 600 bytes for preloading the
    // dependencies of the imported module, which has none.
    client.code = code.replace(/let \w+ = await import\(/, 'const __vitePreload = (load) => load(); $&');
    await build({
      configFile: false,
      logLevel: 'warn',
      publicDir: false,
      plugins: [
        {
          name: 'short strings',
          enforce: 'pre',
          transform: (source, id) =>
            withCodes(id.startsWith(resolve('src/client')) ? withShortStrings(source) : source),
        },
      ],
      build: {
        target: 'es2022',
        outDir: 'dist/client',
        emptyOutDir: false,
        rolldownOptions: {
          input: 'src/client/partitions/index.ts',
          preserveEntrySignatures: 'strict',
          checks: { pluginTimings: false },
          treeshake: { moduleSideEffects: false },
          output: {
            entryFileNames: PARTITIONS_FILE,
            comments: { jsdoc: false },
            minify: { ...MINIFY, mangleProps: { include, cache } },
          },
        },
      },
    });
  },
};

export default defineConfig({
  logLevel: 'warn',
  publicDir: false,
  plugins: [forPages, arrowFunctions, shortNames],
  // Otherwise tsconfig.json decides how class fields are compiled.
  oxc: false,
  build: {
    target: 'es2022',
    outDir: 'dist/client',
    emptyOutDir: false,
    // Only a library keeps its dynamic import as it is.
    lib: { entry: 'src/client/sdk.ts', formats: ['es'] },
    rolldownOptions: {
      // Only code for Node.js loads these. It is dropped, but they would still become chunks.
      external: ['ws', /handshake-failure/, /partitions\/index/],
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
        paths: (id) => (id.includes('partitions') ? `./${PARTITIONS_FILE}` : id),
        minify: MINIFY,
      },
    },
  },
});
