import { expect, it } from 'vitest';
import config from '../../scripts/bundle.config.js';

it('the bundle leaves out packages, but no file, however the system writes its path', () => {
  const isExternal = config.build?.rolldownOptions?.external as (id: string) => boolean;
  const files = ['./a.js', '/m/a.js', 'C:/m/a.js', 'c:\\m\\a.js', '\\\\server\\share\\a.js'];
  const packages = ['ws', 'node:fs', '@aws-sdk/client-s3'];
  expect([...files, ...packages].filter((id) => isExternal(id))).toEqual(packages);
});
