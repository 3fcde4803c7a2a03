/**
 * Converts a page of the documentation from Markdown to HTML, for nodes to serve. Links between the pages keep working, and those
 * to other files of the repository become plain text.
 */
import { readFileSync } from 'node:fs';
import { posix } from 'node:path';
import { Marked } from 'marked';

interface Part {
  readonly name: string;
  readonly files: readonly string[];
}

/** The sections of the manual's index. Parts are not folders, so a page keeps its address in another part. */
export const PARTS: readonly Part[] = readFileSync('docs/README.md', 'utf8')
  .split(/^## /m)
  .slice(1)
  .map((section) => ({
    name: section.slice(0, section.indexOf('\n')),
    files: Array.from(section.matchAll(/^- \[.*?\]\((.*?)\)/gm), ([, path]) => `docs/${path}`),
  }));

/** @param file the path of the Markdown file in the repository */
export function pageOf(file: string, markdown: string): string {
  return pageAround(servedPath(file) ?? '', titleOf(file, markdown), markedFor(file).parse(markdown, { async: false }));
}

/** The whole page with this content. @param path under which nodes serve it */
export function pageAround(path: string, title: string, content: string): string {
  const link = (target: string): string => posix.relative(posix.dirname(path), target);
  return `<!doctype html>
<html lang="en">
  <head>
    <meta charset="utf-8" />
    <meta name="viewport" content="width=device-width, initial-scale=1" />
    <meta name="color-scheme" content="light dark" />
    <title>${title} · Merganser</title>
    <link rel="icon" type="image/svg+xml" href="${link('docs/icon.svg')}" />
    <link rel="stylesheet" href="${link('docs/docs.css')}" />
    <script type="module" src="${link('docs/search.js')}"></script>
  </head>
  <body>
    <nav>
      <a href="${link('')}/">Console</a>
      <a href="${link('docs/index.html')}">Documentation</a>
      <a href="${link('docs/operate/runbook.html')}">Runbook</a>
      <a href="${link('docs/reference/errors.html')}">Error codes</a>
      <a href="${link('docs/api.html')}">HTTP</a>
      <a href="#contents">Contents</a>
      <input id="search" type="search" placeholder="Search" aria-label="Search the manual" data-index="${link('docs/search.json')}" />
      <div id="results" aria-live="polite"></div>
    </nav>
    <main>
${content}    </main>
    <aside id="contents" aria-label="Contents">
${PARTS.map((part) => contentsOf(part, path, link)).join('')}    </aside>
  </body>
</html>
`;
}

function titleOf(file: string, markdown: string = readFileSync(file, 'utf8')): string {
  return /^# (.*)$/m.exec(markdown)?.[1]?.replaceAll('`', '') ?? file;
}

/** The sections of a page for the search (src/console/docs-search.ts): address, title and plain text. */
export function sectionsOf(file: string, markdown: string): [address: string, title: string, text: string][] {
  const [page, title] = [posix.relative('docs', servedPath(file) ?? ''), titleOf(file, markdown)];
  const sections: ReturnType<typeof sectionsOf> = [];
  const plain = (text: string): string =>
    text
      .replaceAll(/!?\[([^\]]*)\]\([^)]*\)/g, '$1')
      .replaceAll(/```\w*|`|\*\*/g, '')
      .replaceAll(/(\|-{3,}|[|\s])+/g, ' ');
  for (const token of new Marked().lexer(markdown)) {
    const last = sections.at(-1);
    if (token.type === 'heading') {
      const heading = String(token.text);
      sections.push(last ? [`${page}#${anchorOf(heading)}`, `${title} › ${plain(heading)}`, ''] : [page, title, '']);
    } else if (last) last[2] = `${last[2]} ${plain(token.raw)}`.trim();
  }
  return sections;
}

/** The sidebar's section for a part. It is open on the pages of that part; the first page opens the guide. */
function contentsOf({ name, files }: Part, current: string, link: (target: string) => string): string {
  const items = files.map((file) => {
    const path = servedPath(file) ?? '';
    return `<a href="${link(path)}"${path === current ? ' aria-current="page"' : ''}>${titleOf(file)}</a>\n`;
  });
  const isOpen = current === 'docs/index.html' ? name === 'Guide' : files.some((file) => servedPath(file) === current);
  return `<details${isOpen ? ' open' : ''}><summary>${name}</summary>\n${items.join('')}</details>\n`;
}

/** The path under which nodes serve a file of the repository; undefined if they do not. */
export function servedPath(file: string): string | undefined {
  if (file === 'README.md') return 'docs/index.html';
  return file.startsWith('docs/') ? file.replace(/\.md$/, '.html') : undefined;
}

function markedFor(file: string): Marked {
  return new Marked({
    renderer: {
      /** Headings have the same anchors as on GitHub. */
      heading({ tokens, depth, text }) {
        return `<h${depth} id="${anchorOf(text)}">${this.parser.parseInline(tokens)}</h${depth}>\n`;
      },
      /** The row of an error code has the code as its anchor. */
      tablerow({ text }) {
        const [, code] = /^<td><code>([A-Z_]+)<\/code><\/td>/.exec(text) ?? [];
        return `<tr${code === undefined ? '' : ` id="${code}"`}>\n${text}</tr>\n`;
      },
      link({ href, tokens }) {
        const text = this.parser.parseInline(tokens);
        const address = addressOf(href, file);
        return address === undefined ? text : `<a href="${address}">${text}</a>`;
      },
    },
    walkTokens(token) {
      if (token.type === 'image') token['href'] = addressOf(String(token['href']), file) ?? '';
    },
  });
}

/** The address of a link, relative to the page of `file`; undefined if nodes do not serve the target. */
function addressOf(href: string, file: string): string | undefined {
  if (/^(\w+:|#)/.test(href)) return href;
  const [path = '', anchor] = href.split('#');
  const target = servedPath(posix.join(posix.dirname(file), path));
  if (target === undefined) return undefined;
  const address = posix.relative(posix.dirname(servedPath(file) ?? ''), target);
  return anchor === undefined ? address : `${address}#${anchor}`;
}

/** Lower case, no punctuation, a dash for each space. */
function anchorOf(heading: string): string {
  return heading
    .toLowerCase()
    .replaceAll(/[^\w\s-]/g, '')
    .replaceAll(' ', '-');
}
