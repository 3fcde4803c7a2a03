#!/usr/bin/env node
/**
 * The executable of the package. It checks the version of Node.js before it loads the program, which an older version
 * cannot load.
 *
 * The program (main.ts) is loaded as a bundle, because its hundreds of modules would take a third of a second to load.
 */
import { setFlagsFromString } from 'node:v8';

const PROGRAM: string = '../bundle/cli.cjs';
const MIN_VERSION = 26;

if (Number.parseInt(process.versions.node, 10) >= MIN_VERSION) {
  // Loading alone would enlarge the young generation, and start TurboFan. young-generation.ts and turbofan.ts take over.
  if (process.argv[2] === 'start') {
    setFlagsFromString('--semi-space-growth-factor=1');
    if (Reflect.get(process.config.variables, 'v8_enable_maglev') === 1) setFlagsFromString('--turbo-filter=~');
  }
  void import(PROGRAM);
} else {
  process.stderr.write(`merganser needs Node.js ${MIN_VERSION} or newer; this is ${process.version}\n`);
  process.exitCode = 1;
}
