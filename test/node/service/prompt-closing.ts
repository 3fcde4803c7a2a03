import { onTestFinished, vi } from 'vitest';
import { ALWAYS } from '../../../src/base/steps.js';
import { background } from '../../../src/node/runtime/background.js';
import { SessionClosing } from '../../../src/node/service/session-closing.js';

/** Finishes closed sessions as soon as their timer fires, for a test that never returns to the event loop. */
export function closeSessionsPromptly(): void {
  const add = vi.spyOn(background, 'add').mockImplementation((task) => {
    if (task instanceof SessionClosing) task.run(ALWAYS);
  });
  onTestFinished(() => add.mockRestore());
}
