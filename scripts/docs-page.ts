/**
 * Converts a page of the documentation from Markdown to HTML, for nodes to serve. Links between the pages keep working, and those
 * to other files of the repository become plain text.
 */
import { posix } from 'node:path';
import { Marked } from 'marked';

/** @param file the path of the Markdown file in the repository */
export function pageOf(file: string, markdown: string): string {
  const [, title = file] = /^# (.*)$/m.exec(markdown) ?? [];
  return pageAround(servedPath(file) ?? '', title, markedFor(file).parse(markdown, { async: false }));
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
  </head>
  <body>
    <nav>
      <a href="${link('')}/">Console</a>
      <a href="${link('docs/index.html')}">Documentation</a>
      <a href="${link('docs/operate/runbook.html')}">Runbook</a>
      <a href="${link('docs/reference/errors.html')}">Error codes</a>
      <a href="${link('docs/api.html')}">HTTP</a>
    </nav>
    <main>
${content}    </main>
  </body>
</html>
`;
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
