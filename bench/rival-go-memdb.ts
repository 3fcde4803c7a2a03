/** Runs rival-go-memdb.go with Debian's packages `golang-go` and `golang-github-hashicorp-go-memdb-dev`. */
import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import type { Measured } from './calls.js';

const GOPATH = '/usr/share/gocode';

/** Undefined if go-memdb is not installed. */
export function measureGoMemdb(): Partial<Measured> | undefined {
  if (!existsSync(`${GOPATH}/src/github.com/hashicorp/go-memdb`)) return undefined;
  const program = fileURLToPath(new URL('rival-go-memdb.go', import.meta.url));
  const env = { ...process.env, GOPATH, GO111MODULE: 'off' };
  return JSON.parse(execFileSync('go', ['run', program], { env, encoding: 'utf8' })) as Partial<Measured>;
}
