/**
 * The log of a node's copies. All copies notice the same events, such as a peer that is down, and the node logs these
 * itself. So routine lines of copies appear only at the level debug, and a warning or error only for the first copy.
 */
import type { NodeLog } from '../runtime/log.js';

/** For this long, the same text from further copies is logged at the level debug. */
const REPEAT_MS = 10_000;

/** PEER_LEFT says "… stops", although the other node may only have dropped its copy. */
function isRoutine(context: object): boolean {
  return 'event' in context || 'lacking' in context || ('code' in context && context.code === 'PEER_LEFT');
}

/** Returns a function that returns the log of a partition. */
export function copyLogs(log: NodeLog): (partition: number) => NodeLog {
  const recent = new Set<string>();
  let clearedAt = performance.now();
  const isNew = (message: string): boolean => {
    if (performance.now() - clearedAt > REPEAT_MS) {
      recent.clear();
      clearedAt = performance.now();
    }
    return !recent.has(message) && recent.add(message).has(message);
  };
  return (partition) => {
    const write = (level: keyof NodeLog, context: object, message: string): void =>
      log[level !== 'debug' && isNew(message) ? level : 'debug']({ partition, ...context }, message);
    return {
      debug: (context, message) => write('debug', context, message),
      info: (context, message) => write('debug', context, message),
      warn: (context, message) => write(isRoutine(context) ? 'debug' : 'warn', context, message),
      error: (context, message) => write('error', context, message),
    };
  };
}
