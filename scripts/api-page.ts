/**
 * The page that nodes serve at `/docs/api.html`: every address of the HTTP interface for data, with its parameters and bodies. It
 * shows the same description as `/openapi.json`, without scripts.
 */
import { openApi } from '../src/node/frontends/rest/openapi.js';
import { pageAround } from './docs-page.js';

interface Schema {
  readonly type?: string;
  readonly const?: unknown;
  readonly items?: Schema;
  readonly additionalProperties?: Schema;
  readonly oneOf?: readonly Schema[];
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly required?: readonly string[];
}

interface Parameter {
  readonly name: string;
  readonly in: string;
  readonly description?: string;
  readonly schema: Schema;
}

type Parameters = readonly (Parameter | { readonly $ref: string })[];

interface Operation {
  readonly operationId: string;
  readonly tags: readonly string[];
  readonly summary: string;
  readonly parameters: Parameters;
  readonly requestBody?: { readonly content: Readonly<Record<string, { readonly schema: Schema }>> };
}

interface Description {
  readonly tags: readonly { readonly name: string }[];
  readonly paths: Readonly<Record<string, { readonly parameters?: Parameters } & Readonly<Record<string, Operation>>>>;
  readonly components: { readonly parameters: Readonly<Record<string, Parameter>> };
}

/** The pages that explain what is not a data type. */
const EXPLAINED: Readonly<Record<string, string>> = {
  collection: 'build/collections.html',
  key: 'build/http.html#keys',
  transaction: 'build/http.html#transactions',
};

/** @param version of the package */
export function apiPage(version: string): string {
  const { tags, paths, components } = openApi(version) as unknown as Description;
  const operations = Object.entries(paths).flatMap(([path, { parameters = [], ...item }]) =>
    Object.entries(item).map(([verb, operation]) => ({ ...operation, path, verb, shared: parameters })),
  );
  const sections = tags.map(({ name }) => {
    const own = operations.filter((operation) => operation.tags.includes(name));
    return `<h2 id="${name}">${name}</h2>\n<p><a href="${EXPLAINED[name] ?? `reference/types/${name}.html`}">Explanation</a></p>\n${own.map(detailsOf).join('')}`;
  });
  const content = `<h1>HTTP addresses</h1>
<p><a href="build/http.html">HTTP</a> explains the interface with examples. Programs can read this description at <a href="../openapi.json">/openapi.json</a>.</p>
<p>${tags.map(({ name }) => `<a href="#${name}">${name}</a>`).join(' · ')} · <a href="#options">options</a></p>
${sections.join('')}<h2 id="options">Options</h2>
<p>Every address has these as well, for reads or for writes.</p>
${tableOf(Object.values(components.parameters))}`;
  return pageAround('docs/api.html', 'HTTP addresses', content);
}

function detailsOf({
  operationId,
  verb,
  path,
  summary,
  shared,
  parameters,
  requestBody,
}: Operation & { readonly verb: string; readonly path: string; readonly shared: Parameters }): string {
  const own = [...shared, ...parameters].filter((one): one is Parameter => 'name' in one && one.in !== 'path');
  const body = requestBody?.content['application/json']?.schema;
  const bodies = body === undefined ? [] : (body.oneOf ?? [body]).map(textOf);
  const content = [
    own.length === 0 ? '' : tableOf(own),
    bodies.length === 0 ? '' : `<p>Body:</p>\n<pre><code>${escaped(bodies.join('\n'))}</code></pre>\n`,
  ].join('');
  const title = `<b>${verb.toUpperCase()}</b> <code>${path}</code> ${escaped(summary)}`;
  // Without content, there is nothing to open.
  return content === ''
    ? `<p id="${operationId}">${title}</p>\n`
    : `<details id="${operationId}">\n<summary>${title}</summary>\n${content}</details>\n`;
}

function tableOf(parameters: readonly Parameter[]): string {
  const rows = parameters.map(({ name, in: place, schema, description = '' }) => {
    const form = place === 'header' ? `${name}: TEXT` : queryOf(name, schema);
    return `<tr><td><code>${escaped(form)}</code></td><td>${escaped(description)}</td></tr>\n`;
  });
  return `<table>\n${rows.join('')}</table>\n`;
}

function queryOf(name: string, schema: Schema): string {
  if (schema.const === '') return `?${name}`;
  return schema.additionalProperties === undefined ? `?${name}=${textOf(schema)}` : '?FIELD=TEXT';
}

/** A value of a schema, with the names of types in capitals: `{"add": VALUE, "at": NUMBER}`. */
function textOf({ type, const: constant, items, properties }: Schema): string {
  if (constant !== undefined) return JSON.stringify(constant);
  if (items !== undefined) return `[${textOf(items)}, …]`;
  if (properties === undefined) return { string: 'TEXT', number: 'NUMBER', object: '{…}' }[type ?? ''] ?? 'VALUE';
  const fields = Object.entries(properties).map(([name, schema]) => `${JSON.stringify(name)}: ${textOf(schema)}`);
  return `{${fields.join(', ')}}`;
}

function escaped(text: string): string {
  return text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('"', '&quot;');
}
