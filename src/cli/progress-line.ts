/** A progress line that overwrites itself. Appears on terminals only, not in files. */

type Terminal = Pick<NodeJS.WriteStream, 'isTTY' | 'write' | 'columns'>;

/** Moves the cursor to the beginning of the line, and erases the line. */
const ERASE = '\r\u001b[2K';
const DEFAULT_COLUMNS = 80;
const REFRESH_MS = 250;
const BAR_WIDTH = 30;

/** A bar with the percentage. @param share from 0 to 1 */
export function bar(share: number): string {
  const done = Math.round(BAR_WIDTH * Math.min(1, share));
  return `${'█'.repeat(done)}${'░'.repeat(BAR_WIDTH - done)} ${Math.floor(Math.min(1, share) * 100)} %`;
}

export class ProgressLine {
  readonly #out: Terminal;
  /** The text on the screen. */
  #text = '';

  constructor(out: Terminal) {
    this.#out = out;
  }

  get isVisible(): boolean {
    return this.#out.isTTY;
  }

  /** Shows the result of `read` several times a second, until the process ends. Undefined shows nothing. */
  follow(read: () => string | undefined): void {
    if (this.#out.isTTY) setInterval(() => this.show(read() ?? ''), REFRESH_MS).unref();
  }

  show(text: string): void {
    const line = text.slice(0, (this.#out.columns ?? DEFAULT_COLUMNS) - 1);
    if (!this.#out.isTTY || line === this.#text) return;
    this.#out.write(ERASE + line);
    this.#text = line;
  }

  /** Erases the line. Call this before printing anything else, which would otherwise be appended to the line. */
  clear(): void {
    this.show('');
  }
}
