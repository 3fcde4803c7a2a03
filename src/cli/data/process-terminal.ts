/**
 * The terminal of the command line: the standard streams, and the node at `--at`. Its requests have the permissions of
 * the access token in MERGANSER_TOKEN, or those of the secret of the cluster.
 */
import type { Command } from 'commander';
import { MerganserError } from '../../base/error.js';
import { decodeFile } from '../../base/file-decoder.js';
import { statusOf } from '../../node/http/problem.js';
import { confirm } from '../confirm.js';
import { ANY_TIME, withProgress } from '../long-request.js';
import { bar, ProgressLine } from '../progress-line.js';
import { DEFAULT_ADDRESS, request, requestWhole, UNREACHABLE } from '../request.js';
import { perform } from './actions.js';
import type { Terminal } from './terminal.js';

/** The timeout of a write. It exceeds the 30 seconds for which a node waits for other regions. */
const TIMEOUT_MS = 40_000;
/** A node opens a stream at once, so the request needs no time beyond the usual timeout. */
const NO_EXTRA_TIME = 0;
const SERVICE_UNAVAILABLE = 503;

/** Runs a command that is the only one of its process. It ends when its output closes, as with `| head`. */
export async function performAlone(command: Command): Promise<void> {
  const input: Terminal['input'] = {
    read: readStandardInput,
    confirm: (consequence, question) => confirm({ yes: false, consequence, question }),
  };
  await withTerminal(command.opts<{ at?: string }>().at, new AbortController(), (terminal) =>
    perform(command, { ...terminal, input }),
  );
}

/** @param ended also aborts if the output closes during `work` */
export async function withTerminal<T>(
  at: string | undefined,
  ended: AbortController,
  work: (terminal: Terminal) => Promise<T>,
): Promise<T> {
  const end = (): void => ended.abort();
  process.stdout.once('error', end);
  return work(terminalAt(at, ended.signal)).finally(() => process.stdout.removeListener('error', end));
}

export function terminalAt(at: string = DEFAULT_ADDRESS, signal: AbortSignal = new AbortController().signal): Terminal {
  const progress = new ProgressLine(process.stderr);
  return {
    send({ method, path, body }, { headers: given, isLong = false } = {}) {
      const headers = { ...given, ...(body !== undefined && { 'content-type': 'application/json' }) };
      if (method === 'GET') return withProgress(at, requestWhole(at, path, { method, headers }, ANY_TIME));
      const options = { method, headers, ...(body !== undefined && { body }) };
      return requestWhole(at, path, options, isLong ? ANY_TIME : TIMEOUT_MS);
    },
    listen: (path, headers, ended) => request(at, path, { headers, signal: ended, isLive: true }, NO_EXTRA_TIME),
    isTransient: ({ code }) => UNREACHABLE.has(code) || statusOf(code) === SERVICE_UNAVAILABLE,
    write: (output) => void process.stdout.write(output),
    warn: (text) => void process.stderr.write(text),
    isScreen: process.stdout.isTTY,
    signal,
    showProgress: (share, text) => progress.show(share === undefined ? '' : `${bar(share)} ${text}`),
  };
}

async function readStandardInput(): Promise<string> {
  const parts: Buffer[] = [];
  for await (const part of process.stdin) parts.push(part as Buffer);
  try {
    return decodeFile(Buffer.concat(parts));
  } catch {
    throw new MerganserError('BAD_VALUE', 'standard input is not UTF-8');
  }
}
