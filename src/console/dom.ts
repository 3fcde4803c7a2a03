/**
 * Creates DOM elements. Example: `h('p', { class: 'note' }, 'reading …')`. Text is always inserted as text, so data
 * from the store is never parsed as HTML.
 */

type Attributes = Readonly<Record<string, string | number | boolean | undefined>>;
type Child = Node | string | undefined;

const SVG_NAMESPACE = 'http://www.w3.org/2000/svg';

/** Creates an HTML element. */
export function h<K extends keyof HTMLElementTagNameMap>(
  tag: K,
  attributes: Attributes = {},
  ...children: readonly Child[]
): HTMLElementTagNameMap[K] {
  return withContent(document.createElement(tag), attributes, children);
}

/** Creates an SVG element. */
export function svg<K extends keyof SVGElementTagNameMap>(
  tag: K,
  attributes: Attributes = {},
  ...children: readonly Child[]
): SVGElementTagNameMap[K] {
  return withContent(document.createElementNS(SVG_NAMESPACE, tag), attributes, children);
}

function withContent<E extends Element>(element: E, attributes: Attributes, children: readonly Child[]): E {
  setAttributes(element, attributes);
  for (const child of children) if (child !== undefined) element.append(child);
  return element;
}

/** Sets the given attributes, and removes those that are undefined or false. */
export function setAttributes(element: Element, attributes: Attributes): void {
  for (const [name, value] of Object.entries(attributes)) {
    if (value === undefined || value === false) element.removeAttribute(name);
    else element.setAttribute(name, value === true ? '' : String(value));
  }
}

/** Changes the text only if it differs, so that a selection on the page survives. */
export function setText(element: Element, text: string): void {
  if (element.textContent !== text) element.textContent = text;
}

/**
 * A table whose rows become blocks on a narrow screen, with each cell below its title. The roles keep it a table for
 * screen readers.
 */
export function stackingTable(titles: readonly string[], attributes: Attributes, rows: HTMLElement): HTMLElement {
  const head = titles.map((title) => h('th', { role: 'columnheader', scope: 'col' }, title));
  setAttributes(rows, { role: 'rowgroup' });
  return h(
    'table',
    { role: 'table', ...attributes, class: `stacking ${attributes['class'] ?? ''}`.trimEnd() },
    h('thead', { role: 'rowgroup' }, h('tr', { role: 'row' }, ...head)),
    rows,
  );
}

/** A row of a `stackingTable`. */
export function stackingRow(
  titles: readonly string[],
  attributes: Attributes,
  ...cells: readonly HTMLElement[]
): HTMLElement {
  for (const [at, cell] of cells.entries()) setAttributes(cell, { role: 'cell', 'data-title': titles[at] });
  return h('tr', { role: 'row', ...attributes }, ...cells);
}

/** A collapsible list of the terms that a card uses, initially collapsed. */
export function glossary(words: Readonly<Record<string, string>>): HTMLElement {
  const terms = Object.entries(words).flatMap(([word, meaning]) => [h('dt', {}, word), h('dd', {}, meaning)]);
  return h('details', {}, h('summary', {}, 'What these words mean'), h('dl', {}, ...terms));
}

/** A box with a heading. The page consists of such cards. */
export function card(title: string, attributes: Attributes, ...children: readonly Child[]): HTMLElement {
  return h('section', { class: 'card', ...attributes }, h('h2', {}, title), ...children);
}
