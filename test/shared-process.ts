/** Runs before each test file that shares its process with others, and keeps the files independent of each other. */
import { afterAll, vi } from 'vitest';

// Modules such as node/nodes.ts register hooks when they load, so each file needs its own copy. The build stays loaded.
vi.resetModules();

const environment = { ...process.env };

afterAll(() => {
  for (const name of Object.keys(process.env)) if (!(name in environment)) Reflect.deleteProperty(process.env, name);
  Object.assign(process.env, environment);
});
