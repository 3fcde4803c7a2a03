/**
 * Checks the syntax of the JSON in a Yjs update (doc-plain-values.ts) without building its value. `JSON.parse` can take
 * twenty times the length of the text, and an update from a peer or from disk must be accepted whatever its size.
 *
 * Invariant: accepts the same texts as `JSON.parse`, with which Yjs decodes them later.
 * Source: the grammar of RFC 8259. Cost: one pass, and a stack frame for each level of nesting.
 */

const [QUOTE, BACKSLASH, FIRST_PRINTABLE] = [0x22, 0x5c, 0x20];
const DIGITS = '0123456789';
const HEX_DIGITS = `${DIGITS}abcdefABCDEF`;

/** Throws unless the bytes are one JSON value. The caller must check their UTF-8, and first limit their nesting. */
export function checkJsonSyntax(json: Uint8Array): void {
  new JsonScanner(json).skipAll();
}

class JsonScanner {
  readonly #json: Uint8Array;
  #at = 0;

  constructor(json: Uint8Array) {
    this.#json = json;
  }

  skipAll(): void {
    this.#skipValue();
    if (this.#at < this.#json.length) this.#fail();
  }

  /** Skips a value and the space around it. */
  #skipValue(): void {
    this.#skipSpace();
    if (this.#accept('"')) this.#skipRestOfString();
    else if (this.#accept('[')) this.#skipItemsUntil(']');
    else if (this.#accept('{')) this.#skipItemsUntil('}');
    else if (this.#accept('t')) this.#expectWord('rue');
    else if (this.#accept('f')) this.#expectWord('alse');
    else if (this.#accept('n')) this.#expectWord('ull');
    else this.#skipNumber();
    this.#skipSpace();
  }

  #skipItemsUntil(bracket: ']' | '}'): void {
    this.#skipSpace();
    if (this.#accept(bracket)) return;
    do {
      if (bracket === '}') this.#skipName();
      this.#skipValue();
    } while (this.#accept(','));
    this.#expect(bracket);
  }

  #skipName(): void {
    this.#skipSpace();
    this.#expect('"');
    this.#skipRestOfString();
    this.#skipSpace();
    this.#expect(':');
  }

  #skipRestOfString(): void {
    for (;;) {
      const byte = this.#json[this.#at++] ?? 0;
      if (byte === QUOTE) return;
      if (byte < FIRST_PRINTABLE) this.#fail();
      if (byte !== BACKSLASH) continue;
      if (this.#accept('u')) for (let i = 0; i < 4; i++) this.#expect(HEX_DIGITS);
      else this.#expect('"\\/bfnrt');
    }
  }

  #skipNumber(): void {
    this.#accept('-');
    if (!this.#accept('0')) this.#skipDigits();
    if (this.#accept('.')) this.#skipDigits();
    if (!this.#accept('eE')) return;
    this.#accept('+-');
    this.#skipDigits();
  }

  #skipDigits(): void {
    this.#expect(DIGITS);
    while (this.#accept(DIGITS));
  }

  #skipSpace(): void {
    while (this.#accept(' \t\r\n'));
  }

  /** Skips the next byte if it is one of these characters, and returns whether it was. */
  #accept(characters: string): boolean {
    const byte = this.#json[this.#at] ?? 0;
    for (let i = 0; i < characters.length; i++)
      if (characters.charCodeAt(i) === byte) {
        this.#at++;
        return true;
      }
    return false;
  }

  #expect(characters: string): void {
    if (!this.#accept(characters)) this.#fail();
  }

  #expectWord(word: string): void {
    for (const letter of word) this.#expect(letter);
  }

  #fail(): never {
    throw new Error(`invalid JSON near byte ${this.#at}`);
  }
}
