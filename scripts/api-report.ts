/**
 * Writes the public API of each package entry to api/, so that every change shows in review, and the SDK's signatures
 * to the manual. With `--check`, it fails if a file is outdated instead.
 *
 * Members are listed as the compiler resolves them. A copy of the declarations would miss most methods of the SDK,
 * which are inherited or derived by mapped types.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { posix } from 'node:path';
import ts from 'typescript';
import manifest from '../package.json' with { type: 'json' };
import { sdkReference } from './sdk-reference.js';

const entries = Object.entries(manifest.exports).flatMap(([path, entry]) =>
  typeof entry === 'string' ? [] : [{ name: posix.join(manifest.name, path), file: entry.types }],
);
const program = ts.createProgram(
  entries.map(({ file }) => file),
  {
    module: ts.ModuleKind.NodeNext,
    strict: true,
    exactOptionalPropertyTypes: true,
    types: ['node'],
    stableTypeOrdering: true,
  },
);
const checker = program.getTypeChecker();
const FORMAT = ts.TypeFormatFlags.NoTruncation | ts.TypeFormatFlags.UseAliasDefinedOutsideCurrentScope;

function textOf(type: ts.Type, flags: ts.TypeFormatFlags = ts.TypeFormatFlags.None): string {
  return checker.typeToString(type, undefined, FORMAT | flags).replaceAll(/import\("[^)]*\)\./g, '');
}

function hasTag(symbol: ts.Symbol, tag: string): boolean {
  return (
    symbol.declarations?.every((node) => ts.getJSDocTags(node).some(({ tagName }) => tagName.text === tag)) ?? false
  );
}

function sorted(symbols: readonly ts.Symbol[]): ts.Symbol[] {
  return symbols.toSorted((a, b) => (a.name < b.name ? -1 : 1));
}

function membersOf(type: ts.Type, prefix: string): string[] {
  return sorted(type.getProperties()).flatMap((member) => {
    const [node] = member.declarations ?? [];
    const isForeign = node?.getSourceFile().fileName.includes('node_modules/') === true;
    if (isForeign || /^#|^prototype$/.test(member.name) || hasTag(member, 'internal')) return [];
    const isProtected = node !== undefined && (ts.getCombinedModifierFlags(node) & ts.ModifierFlags.Protected) !== 0;
    const name = checker.symbolToString(member) + ((member.flags & ts.SymbolFlags.Optional) === 0 ? '' : '?');
    // The texts of errors are no part of the API.
    const text = prefix === 'ERRORS.' ? 'string' : textOf(checker.getTypeOfSymbol(member));
    const line = `${prefix}${name}: ${text}${isProtected ? ' (protected)' : ''}`;
    if (prefix !== 'Database.' || !text.includes('=> ClientHandle<')) return [line];
    const [open] = checker.getTypeOfSymbol(member).getCallSignatures() as [ts.Signature];
    return [line, ...membersOf(open.getReturnType(), `${prefix}${name}().`)];
  });
}

function linesOf(exported: ts.Symbol, listed: Map<ts.Symbol, string>, entry: string): string[] {
  const { name } = exported;
  const symbol = (exported.flags & ts.SymbolFlags.Alias) === 0 ? exported : checker.getAliasedSymbol(exported);
  if (listed.has(symbol)) return [`${name}: see ${listed.get(symbol)}`];
  listed.set(symbol, `${name} of ${entry}`);
  const value = checker.getTypeOfSymbol(symbol);
  if (name === 'ERRORS') return membersOf(value, 'ERRORS.');
  if ((symbol.flags & ts.SymbolFlags.Type) === 0) return [`const ${name}: ${textOf(value)}`];
  const [node] = symbol.declarations as [ts.ClassDeclaration | ts.InterfaceDeclaration | ts.TypeAliasDeclaration];
  const parameters = node.typeParameters?.map((one) => one.getText()).join(', ');
  const title = parameters === undefined ? name : `${name}<${parameters}>`;
  const type = checker.getDeclaredTypeOfSymbol(symbol);
  if (ts.isTypeAliasDeclaration(node)) {
    const parts = type.isUnion() ? type.types : [type];
    const text = parts.map((part) => textOf(part, ts.TypeFormatFlags.InTypeAlias)).join('\n  | ');
    return [`type ${title} = ${text}`];
  }
  const isClass = ts.isClassDeclaration(node) && exported.declarations?.some(ts.isTypeOnlyExportDeclaration) !== true;
  const constructors = value
    .getConstructSignatures()
    .map((one) => `new ${name}${checker.signatureToString(one, undefined, FORMAT)}`);
  return [
    `${isClass ? 'class' : 'interface'} ${title}`,
    ...(isClass ? [...constructors, ...membersOf(value, `static ${name}.`)] : []),
    ...membersOf(type, `${name}.`),
  ];
}

function save(path: string, text: string): void {
  if (!process.argv.includes('--check')) writeFileSync(path, text);
  else if (!existsSync(path) || readFileSync(path, 'utf8') !== text) {
    console.error(`${path} is outdated. Run "npm run api", review the file, and commit it.`);
    process.exitCode = 1;
  }
}

const listed = new Map<ts.Symbol, string>();
for (const { name, file } of entries) {
  const module = checker.getSymbolAtLocation(program.getSourceFile(file) as ts.SourceFile) as ts.Symbol;
  const blocks = sorted(checker.getExportsOfModule(module)).map((one) => linesOf(one, listed, name).join('\n'));
  const report = `The public API of ${name}. Written by "npm run api".\n\n${blocks.join('\n\n')}\n`;
  save(`api/${posix.basename(name)}.txt`, report);
}
const { './client': client, './react': react } = manifest.exports;
save('docs/reference/sdk-api.md', sdkReference(program, [client.types, react.types]));
