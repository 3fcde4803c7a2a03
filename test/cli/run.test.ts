import { expect, it } from 'vitest';
import { run } from './run.js';

it('a command that a signal ends, or that cannot start, has not succeeded', async () => {
  const NODE_OPTIONS = '--import=data:text/javascript,process.kill(process.pid,9)';
  await expect(run(['--version'], { NODE_OPTIONS })).rejects.toThrow('SIGKILL');
  await expect(run(['--version'], {}, 'no such folder')).rejects.toThrow('ENOENT');
});
