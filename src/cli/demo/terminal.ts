/**
 * The demo's terminal output and keyboard input: messages, and a status line that is rewritten every second. The status
 * line appears only if the output is a TTY, and key presses are read only if the input is a TTY.
 */
import { styleText } from 'node:util';
import { formatBytes } from '../../base/units.js';
import { table } from '../table.js';
import type { DemoState, HealReport, RegionState } from './demo-state.js';

const REDRAW_MS = 1_000;
const CTRL_C = '\u0003';
/** Moves the cursor to the beginning of the line, and erases the line. */
const ERASE = '\r\u001B[2K';

export class Terminal {
  readonly #out: NodeJS.WriteStream;
  readonly #in: NodeJS.ReadStream;
  #timer: NodeJS.Timeout | undefined;
  /** Whether the status line is on the screen. */
  #isLineShown = false;

  constructor(out: NodeJS.WriteStream, input: NodeJS.ReadStream) {
    this.#out = out;
    this.#in = input;
  }

  /** Prints a message above the status line. */
  say(text: string): void {
    this.#eraseStatusLine();
    this.#out.write(`${text}\n`);
  }

  /** Shows the status line, and updates it every second. */
  showStatus(state: () => DemoState): void {
    if (!this.#out.isTTY) return;
    const draw = (): void => {
      this.#eraseStatusLine();
      this.#out.write(fit(lineOf(state()), this.#out.columns - 1));
      this.#isLineShown = true;
    };
    draw();
    this.#timer = setInterval(draw, REDRAW_MS);
  }

  /** Calls back for each key; Ctrl-C counts as `q`. */
  keys(pressed: (key: string) => void): void {
    if (!this.#in.isTTY) return;
    this.#in.setRawMode(true);
    this.#in.setEncoding('utf8').on('data', (keys: string) => {
      for (const key of keys) pressed(key === CTRL_C ? 'q' : key);
    });
    this.#in.resume();
  }

  stop(): void {
    clearInterval(this.#timer);
    this.#eraseStatusLine();
    if (!this.#in.isTTY) return;
    this.#in.setRawMode(false);
    this.#in.pause();
  }

  #eraseStatusLine(): void {
    if (!this.#isLineShown) return;
    this.#isLineShown = false;
    this.#out.write(ERASE);
  }
}

/** A piece of the status line. */
type Part = readonly [text: string, style?: 'bold' | 'gray' | 'green' | 'red' | 'yellow'];

/**
 * How the data of the regions compares. `apart`: a region lacks writes. `different`: the regions have the same writes
 * but different data, which would be a bug.
 */
const VERDICTS = {
  same: ['equal', 'green'],
  apart: ['apart', 'yellow'],
  different: ['DIFFERENT', 'red'],
} as const satisfies Record<DemoState['verdict'], Part>;

/** The status line: the simulated time, the calls in each region, and the state of the links. */
export function lineOf(state: DemoState): Part[] {
  // Hours and minutes, as HH:MM.
  const clock = new Date(state.clock).toISOString().slice(11, 16);
  const parts: Part[] = [[clock, 'gray'], ['  calls']];
  for (const region of state.regions) {
    parts.push([`  ${region.region} `], ...regionParts(region));
    if (region.partitions !== undefined) parts.push([` [${region.partitions.join(' ')}]`, 'gray']);
  }
  parts.push(['  ']);
  for (const { name, cut } of state.links) parts.push(cut ? [`  ${name} CUT`, 'red'] : [`  ${name} up`, 'gray']);
  const isAnyRegionDown = state.regions.some(({ running }) => !running);
  parts.push(
    ['  '],
    state.verdict === 'same' && isAnyRegionDown ? ['others equal', 'yellow'] : VERDICTS[state.verdict],
  );
  if (state.refused > 0) parts.push([`  ${state.refused.toLocaleString('en-US')} writes refused`, 'red']);
  return parts;
}

/** The number of telephone calls that a region has counted, followed by the number of writes that it lacks, if any. */
function regionParts({ calls, lacks, running }: RegionState): Part[] {
  if (!running || calls === undefined) return [['away', 'red']];
  const total: Part = [calls.toLocaleString('en-US'), 'bold'];
  return lacks === undefined || lacks === 0
    ? [total]
    : [total, [` (lacks ${lacks.toLocaleString('en-US')})`, 'yellow']];
}

/**
 * Reports a *heal*: how the regions caught up after they were separated. Has one line per direction that transferred
 * writes, and a total. Compares the bytes sent with the bytes that sending each write on its own would have taken.
 */
export function healLines(report: HealReport): string {
  const { apartMs, tookMs, directions, bytesIfSentSingly } = report;
  const took =
    tookMs === undefined
      ? styleText('red', 'some regions still lack writes')
      : `all regions equal after ${seconds(tookMs)}`;
  const rows = directions
    .filter(({ lacked, cells }) => lacked > 0 || cells > 0)
    .map((direction) => [
      `${direction.from} → ${direction.to}`,
      count(direction.lacked),
      count(direction.cells),
      count(direction.frames),
      formatBytes(direction.bytes),
      formatBytes(direction.bytesIfSentSingly),
    ]);
  const head = ['', 'missing writes', 'cells sent', 'frames', 'bytes sent', 'one by one'];
  return [
    `healed after ${seconds(apartMs)} apart: ${took}`,
    table(head, rows).trimEnd(),
    `  ${formatBytes(report.bytes)} sent; each write as a separate operation: ${formatBytes(bytesIfSentSingly)}, ${ratioText(bytesIfSentSingly, report.bytes)}`,
    `  ${styleText('gray', '(the bytes that its client sent, without key names, once per region that lacked it)')}`,
  ].join('\n');
}

function ratioText(bytesIfSentSingly: number, sentBytes: number): string {
  return sentBytes === 0 ? 'nothing to compare' : `${(bytesIfSentSingly / sentBytes).toFixed(1)} times as much`;
}

function seconds(ms: number): string {
  return ms < 1_000 ? `${ms} ms` : `${(ms / 1_000).toFixed(1)} s`;
}

function count(n: number): string {
  return n.toLocaleString('en-US');
}

/** Shortens the line to the width of the terminal, because a wrapped line could not be erased. */
export function fit(parts: readonly Part[], width: number): string {
  let room = width;
  let line = '';
  for (const [text, style] of parts) {
    const visible = text.slice(0, Math.max(0, room));
    room -= visible.length;
    line += style === undefined ? visible : styleText(style, visible);
  }
  return line;
}
