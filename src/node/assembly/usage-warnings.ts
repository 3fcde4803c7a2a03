/** Logs the calls that succeed, but probably not as their authors meant. */
import { retentionWarnings } from '../../base/retention.js';
import type { Engine } from '../../store/engine.js';
import { onIncompleteSeries } from '../../store/data-types/handles/window-warnings.js';
import type { NodeLog } from '../runtime/log.js';

export function logUsageWarnings(store: Engine, log: NodeLog): void {
  onIncompleteSeries(store.replica, (key, message) => log.warn({ key }, message));
  retentionWarnings.set('node', (message) => log.warn({}, message));
}
