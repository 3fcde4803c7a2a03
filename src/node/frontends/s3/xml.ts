/** XML documents of the S3 interface, as plain objects: an element that occurs several times is an array. */
import Builder from 'fast-xml-builder';
import { parser } from 'sax';

/** The children of an element, by name. A child without elements of its own is its text. */
export type Xml = { readonly [name: string]: Xml | readonly Xml[] | string | number | boolean | undefined };

const NAMESPACE = 'http://s3.amazonaws.com/doc/2006-03-01/';
/** Marks the fields that are written as attributes. */
const ATTRIBUTE_PREFIX = '@';
/** Elements that `XmlReader` always returns as an array, even if they occur only once. */
const LISTS: ReadonlySet<string> = new Set(['Object', 'Part', 'Tag']);
/** Elements of a list that are written before other clients may be served. */
const ELEMENTS_PER_PART = 100;
/** The nesting limit of `XmlReader`: the document, the root, a list item, a field of the item, and one spare level. */
const MAX_DEPTH = 5;

/** The content of an element: its children, or its text. */
type Content = string | Record<string, unknown>;

const builder = new Builder({ ignoreAttributes: false, attributeNamePrefix: ATTRIBUTE_PREFIX });

export function toXml(root: string, content: Xml): string {
  return [...toXmlParts(root, content)].join('');
}

/**
 * Serialises a document incrementally. Yields after every `ELEMENTS_PER_PART` items of a list, so that the caller can
 * serve other clients in between.
 */
export function* toXmlParts(root: string, content: Xml): Generator<string> {
  // As in S3, error documents have no namespace.
  let text = `<?xml version="1.0" encoding="UTF-8"?>\n<${root}${root === 'Error' ? '' : ` xmlns="${NAMESPACE}"`}>`;
  for (const [name, value] of Object.entries(content)) {
    const elements: readonly unknown[] = Array.isArray(value) ? value : [value];
    for (let from = 0; from < elements.length; from += ELEMENTS_PER_PART) {
      const batch = Array.isArray(value) ? elements.slice(from, from + ELEMENTS_PER_PART) : value;
      // Escape carriage returns, because the client's parser would turn one in a key into a line feed.
      text += builder.build({ [name]: batch }).replaceAll('\r', '&#13;');
      const isPartFull = from + ELEMENTS_PER_PART <= elements.length;
      if (!isPartFull) continue;
      yield text;
      text = '';
    }
  }
  yield `${text}</${root}>`;
}

/** The text of an element; empty if there is none. */
export function textOf(element: Xml[string]): string {
  return typeof element === 'string' ? element : '';
}

/**
 * Reads a document part by part, as it arrives, so that a long one does not delay other clients. Of several elements
 * with the same name, the last one counts, except in lists.
 */
export class XmlReader {
  readonly #parser = parser(/* strict */ true, { position: false });
  /**
   * A stack: the document, and the elements in it that have not ended. Each begins as an empty text, and becomes an
   * object when its first child ends.
   */
  readonly #open: Content[] = [''];
  #isMalformed = false;
  #hasBegun = false;
  #isInKey = false;
  #isInCdata = false;

  constructor() {
    const open = this.#open;
    this.#parser.onerror = (error) => {
      // Throw to stop at the first error; by default the parser continues. `#parse` catches the error.
      throw error;
    };
    this.#parser.onopentag = ({ name }) => {
      this.#isInKey = name === 'Key';
      open.push('');
      if (open.length > MAX_DEPTH) throw new Error('the elements are nested too deeply');
    };
    // Text beside child elements is only white space, and is dropped.
    this.#parser.ontext = this.#parser.oncdata = (text) => {
      const element = open.at(-1);
      if (typeof element === 'string') open[open.length - 1] = element + text;
    };
    this.#parser.onopencdata = () => (this.#isInCdata = true);
    this.#parser.onclosecdata = () => (this.#isInCdata = false);
    this.#parser.onclosetag = (name) => {
      this.#isInKey = false;
      const content = open.pop();
      const last = open.length - 1;
      if (typeof open[last] === 'string') open[last] = Object.create(null) as Record<string, unknown>;
      const parent = open[last] as Record<string, unknown>;
      if (LISTS.has(name)) ((parent[name] ??= []) as unknown[]).push(content);
      else parent[name] = content;
    };
  }

  /** Reads the next part. */
  write(text: string): void {
    // The parser refuses white space before the declaration, which a template easily leaves there.
    const part = this.#hasBegun ? text : text.trimStart();
    this.#hasBegun ||= part !== '';
    this.#parse(() => {
      for (const [i, piece] of part.split('\r').entries())
        this.#parser.write(i === 0 ? piece : this.#carriageReturn() + piece);
    });
  }

  /** The parser reads a plain one as a line feed, so a key would name another object. */
  #carriageReturn(): string {
    if (!this.#isInKey) return '\r';
    return this.#isInCdata ? ']]>&#13;<![CDATA[' : '&#13;';
  }

  /** Returns the content of the root element; undefined if the text was no document with this root. */
  end(root: string): Xml | undefined {
    this.#parse(() => this.#parser.close());
    // The document is still a string if no root element has ended. `Object` lets the look-up handle that case too.
    const { [root]: content } = Object(this.#open[0]) as Xml;
    return this.#isMalformed || typeof content !== 'object' ? undefined : (content as Xml);
  }

  /** Runs a call of the parser. After an error, all further input is ignored, and `end` returns undefined. */
  #parse(work: () => void): void {
    if (this.#isMalformed) return;
    try {
      work();
    } catch {
      this.#isMalformed = true;
    }
  }
}
