/**
 * Writes the page with the SDK's signatures and their comments. api-report.ts saves it, and checks that it is current.
 *
 * Most methods of handles are derived by mapped types, which a generator that copies declarations shows as formulas.
 * This one lists the members as the compiler resolves them.
 */
import ts from 'typescript';
import { TYPE_NAMES } from '../src/crdt/schema.js';

const INTRODUCTION = `# SDK signatures

This page lists the functions, methods and options of \`merganser/client\` and \`merganser/react\`. \`npm run api\` generates it from the source. The [SDK reference](sdk.md) describes their behaviour.

Two things are left out. Most writes also accept an [\`id\`](../build/once.md) in their options, and then resolve with an outcome instead of \`void\`. And the \`tx\` of a [transaction](../build/transactions.md) has the same write methods as \`db\`, but they return nothing.

The comments on handles also describe [embedded nodes](../build/embedded.md). Where they say "this replica", read "the node to which the client is connected". Through the SDK, the part of a gauge that you write belongs to your client, not to its node.`;

/** The classes and interfaces that get a section, in addition to the handles. */
const SUBJECTS = ['Collection', 'TotalsHandle', 'Snapshot', 'MerganserError'];
/** Types that have a section or only compute other types, and names that are type parameters here. */
const UNLISTED =
  /^(?:Database|Transaction|Handle|ClientHandle|TypedMap|PresenceHandle|StandardSchema|ErrorCode|Schema|Input)$/;
const MAX_LINE = 110;
const FORMAT = ts.TypeFormatFlags.NoTruncation | ts.TypeFormatFlags.UseAliasDefinedOutsideCurrentScope;
const NODE_FORMAT = ts.NodeBuilderFlags.NoTruncation | ts.NodeBuilderFlags.UseAliasDefinedOutsideCurrentScope;

/** Replacements that remove what only the compiler needs. */
const SIMPLIFICATIONS: readonly (readonly [RegExp, string])[] = [
  [/import\("[^)]*\)\./g, ''],
  [/readonly (?=[\w$]+\??:)/g, ''],
  [/<ArrayBufferLike>/g, ''],
  // This condition refuses options in the place of a value.
  [/\[(ClientOptions<.*?undefined>>)\] extends \[never\] \? (\w+) : \1/g, '$2'],
  [/ClientHandle<"(\w+)", \w+(<\w+>)?, \w+(<\w+>)?>/g, '$1 handle'],
];

function simplified(text: string): string {
  return SIMPLIFICATIONS.reduce((result, [pattern, by]) => result.replaceAll(pattern, by), text);
}

function block(entries: readonly string[]): string {
  return `\`\`\`typescript\n${entries
    .join('\n')
    .replaceAll(/\n{3,}/g, '\n\n')
    .trim()}\n\`\`\``;
}

function commentOf(text: string): string {
  const lines: string[] = [];
  for (const word of text.split(/\s+/).filter(Boolean))
    if (lines.length === 0 || `${lines.at(-1)} ${word}`.length > MAX_LINE) lines.push(`// ${word}`);
    else lines[lines.length - 1] += ` ${word}`;
  return lines.map((line) => `${line}\n`).join('');
}

function isListed(symbol: ts.Symbol): boolean {
  const [node] = symbol.declarations ?? [];
  if (node === undefined) return true;
  return (
    !/^#|^__/.test(symbol.name) &&
    !node.getSourceFile().fileName.includes('node_modules/') &&
    (ts.getCombinedModifierFlags(node) & ts.ModifierFlags.NonPublicAccessibilityModifier) === 0 &&
    !symbol.getJsDocTags().some(({ name }) => name === 'internal')
  );
}

class Reference {
  readonly #checker: ts.TypeChecker;
  /** The interfaces and type aliases of the project by name, including those that no entry exports. */
  readonly #types = new Map<string, ts.Symbol>();
  readonly #exports: ts.Symbol[];

  constructor(program: ts.Program, entries: readonly string[]) {
    const checker = (this.#checker = program.getTypeChecker());
    const exportsOf = (file: ts.SourceFile | undefined): ts.Symbol[] => {
      const module = file && checker.getSymbolAtLocation(file);
      return (module === undefined ? [] : checker.getExportsOfModule(module)).map((symbol) =>
        (symbol.flags & ts.SymbolFlags.Alias) === 0 ? symbol : checker.getAliasedSymbol(symbol),
      );
    };
    this.#exports = entries.flatMap((file) => exportsOf(program.getSourceFile(file))).filter(isListed);
    const files = program.getSourceFiles().filter(({ fileName }) => /dist\/(?!node|testing)/.test(fileName));
    // Of two types with the same name, the one that the SDK exports comes last, and stays.
    for (const symbol of [...files.flatMap(exportsOf), ...this.#exports])
      if ((symbol.flags & (ts.SymbolFlags.Interface | ts.SymbolFlags.TypeAlias)) !== 0 && isListed(symbol))
        this.#types.set(symbol.name, symbol);
  }

  page(): string {
    const functions = this.#exports.filter(({ flags }) => (flags & ts.SymbolFlags.Function) !== 0);
    const isHook = ({ name }: ts.Symbol): boolean => name.startsWith('use');
    const sections = [
      `## Functions\n\n${block(functions.filter((one) => !isHook(one)).map((one) => this.#member(one)))}`,
      this.#subject('Database'),
      ...TYPE_NAMES.map((name) => this.#handle(name)),
      ...SUBJECTS.map((name) => this.#subject(name)),
      `## React hooks\n\n${block(functions.filter(isHook).map((one) => this.#member(one)))}`,
    ].join('\n\n');
    return `${INTRODUCTION}\n\n${sections}\n\n## Options and results\n\n${this.#typesIn(sections).join('\n\n')}\n`;
  }

  #declared(name: string): ts.Type {
    return this.#checker.getDeclaredTypeOfSymbol(this.#exports.find((one) => one.name === name) as ts.Symbol);
  }

  #subject(name: string): string {
    return `## ${name}\n\n${block(this.#members(this.#declared(name)))}`;
  }

  #handle(name: string): string {
    const method = this.#declared('Database').getProperty(name) as ts.Symbol;
    const [open] = this.#checker.getTypeOfSymbol(method).getCallSignatures() as [ts.Signature];
    const introduction = `\`db.${name}(key)\` returns the handle of a [${name}](types/${name}.md).`;
    return `## ${name} handle\n\n${introduction}\n\n${block(this.#members(open.getReturnType()))}`;
  }

  /** Defines each type that the code in this text names, and in turn those that the definitions name. */
  #typesIn(text: string): string[] {
    const namesIn = (code: string): string[] => code.replaceAll(/^(?:\/\/|#).*/gm, '').match(/\b[A-Z]\w+/g) ?? [];
    const names = new Set(namesIn(text));
    const definitions: string[] = [];
    // The loop also visits the names that it adds.
    for (const name of names) {
      const symbol = this.#types.get(name);
      if (symbol === undefined || UNLISTED.test(name) || SUBJECTS.includes(name)) continue;
      const definition = this.#definition(symbol);
      definitions.push(`### ${name}\n\n${definition}`);
      for (const other of namesIn(definition)) names.add(other);
    }
    return definitions.toSorted();
  }

  #definition(symbol: ts.Symbol): string {
    const [node] = symbol.declarations as [ts.Declaration];
    if (!ts.isTypeAliasDeclaration(node)) return block(this.#members(this.#checker.getDeclaredTypeOfSymbol(symbol)));
    return block([commentOf(this.#documentation(symbol)) + simplified(node.getText().replace(/^export /, ''))]);
  }

  #members(type: ts.Type): string[] {
    const members = type.getProperties().filter(isListed);
    return members.toSorted((a, b) => (a.name < b.name ? -1 : 1)).map((member) => this.#member(member));
  }

  #member(member: ts.Symbol): string {
    const type = this.#checker.getTypeOfSymbol(member);
    const overloads = type
      .getCallSignatures()
      .filter((signature) => !/options: (?:WithId<|.*id: WriteId)/s.test(this.#signature(member.name, signature)));
    const signatures = new Set(overloads.map((signature) => this.#signature(member.name, signature)));
    const lines = signatures.size > 0 ? [...signatures] : [this.#field(member, type)];
    // The comment of a method joins those of all its overloads, also of the ones that are left out.
    const comment = commentOf(
      overloads.map((one) => this.#documentation(one)).find(Boolean) ?? this.#documentation(member),
    );
    return comment === '' ? lines.join('\n') : `\n${comment}${lines.join('\n')}\n`;
  }

  #signature(name: string, signature: ts.Signature): string {
    const generics = signature.typeParameters?.map((type) => this.#text(type)).join(', ');
    const parameters = this.#checker
      .signatureToSignatureDeclaration(signature, ts.SyntaxKind.CallSignature, undefined, NODE_FORMAT)
      ?.parameters.map(printed)
      .filter((text) => !text.includes('options?: Readonly<Record<string, never>>')) as string[];
    const start = generics === undefined ? name : `${name}<${generics}>`;
    const result = this.#text(signature.getReturnType());
    const line = `${start}(${parameters.join(', ')}): ${result}`;
    return line.length <= MAX_LINE
      ? line
      : `${start}(\n${parameters.map((text) => `  ${text},\n`).join('')}): ${result}`;
  }

  #field({ name, flags, valueDeclaration: node }: ts.Symbol, type: ts.Type): string {
    const resolved = this.#text(type);
    // The declaration has the names of the types that the compiler has expanded.
    const declared =
      node !== undefined && (ts.isPropertySignature(node) || ts.isPropertyDeclaration(node))
        ? node.type?.getText()
        : undefined;
    const text = resolved.length > MAX_LINE && declared !== undefined ? simplified(declared) : resolved;
    return (flags & ts.SymbolFlags.Optional) === 0 ? `${name}: ${text}` : `${name}?: ${withoutUndefined(text)}`;
  }

  #text(type: ts.Type): string {
    return simplified(this.#checker.typeToString(type, undefined, FORMAT));
  }

  #documentation(symbol: ts.Symbol | ts.Signature): string {
    const parameters = symbol.getJsDocTags().filter(({ name }) => name === 'param');
    return [
      ts.displayPartsToString(symbol.getDocumentationComment(this.#checker)),
      ...parameters.map(({ text }) => ts.displayPartsToString(text).replace(/^(\w+) (.*?)\.?$/s, '`$1`: $2.')),
    ]
      .join(' ')
      .trim();
  }
}

function withoutUndefined(type: string): string {
  return type.replace(/^\((.*)\) \| undefined$/, '$1').replace(/ \| undefined$/, '');
}

function printed(parameter: ts.ParameterDeclaration): string {
  const file = ts.createSourceFile('', '', ts.ScriptTarget.Latest);
  const text = ts.createPrinter({ removeComments: true }).printNode(ts.EmitHint.Unspecified, parameter, file);
  return simplified(text.replaceAll(/\s+/g, ' ')).replace(
    /^(\w+\?: )(.*)/,
    (_, name: string, type: string) => name + withoutUndefined(type),
  );
}

/** @param entries the declaration files of the client and of the React hooks */
export function sdkReference(program: ts.Program, entries: readonly string[]): string {
  return new Reference(program, entries).page();
}
