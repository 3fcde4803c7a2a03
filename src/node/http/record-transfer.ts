/** Records an HTTP request whose work lasts until the end of its response, such as one for an object. */
import type { ServerResponse } from 'node:http';
import type { Recorder } from '../service/recorder.js';

/** A longer transfer stays out of the slow log, because its duration measures the network. */
const MAX_TIMED_BYTES = 1 << 20;

export function recordTransfer(recorder: Recorder, code: number, key: string, response: ServerResponse): void {
  const { method, headers, socket } = response.req;
  if (method === 'GET' || method === 'HEAD') recorder.count(code);
  else recorder.countWrite(code, Number(headers['content-length'] ?? 0));
  const began = performance.now();
  const bytesBefore = socket.bytesRead + socket.bytesWritten;
  response.once('finish', () => {
    if (socket.bytesRead + socket.bytesWritten - bytesBefore <= MAX_TIMED_BYTES)
      recorder.slowLog.note(code, key, performance.now() - began, socket.remoteAddress ?? '');
  });
}
