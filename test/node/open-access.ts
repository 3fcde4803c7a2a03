/** The access control of a node without a secret: everyone may do everything. */
import { AccessControl } from '../../src/node/access/access-control.js';
import { Credentials } from '../../src/node/access/credentials.js';
import { Tokens } from '../../src/node/access/tokens.js';
import { silentLog } from '../../src/node/runtime/log.js';
import { realTimers } from '../../src/node/runtime/timers.js';
import { Engine } from '../../src/store/engine.js';

export const openAccess: AccessControl = new AccessControl({
  credentials: await Credentials.open({ log: silentLog }, undefined),
  tokens: new Tokens(new Engine({ node: 'a', incarnation: 1, clock: Date.now }), Date.now, undefined),
  timers: realTimers,
  log: silentLog,
});
