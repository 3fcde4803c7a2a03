/**
 * The same programs get the same answers from a node of the previous release and from one of the present build, each
 * with its own SDK. `PREVIOUS=d9d9df55 PRESENT=0917b831` compares two releases.
 */
import { inspect } from 'node:util';
import { runInThisContext } from 'node:vm';
import { expect, it } from 'vitest';
import { extent, seeds } from '../../property-tests/runs.js';
import { buildOf, commandOf, PREVIOUS } from '../../scripts/previous.js';
import { RawClient } from '../node/frontends/redis/raw-client.js';
import { atTheEnd } from '../node/nodes.js';
import { freePort } from '../processes/free-port.js';
import { RegionProcess } from '../processes/region-process.js';
import { CORRECTED_ANSWERS } from './intended-differences.js';
import { aPreviousClient } from './previous-build.js';
import { randomProgram, TOPIC_NAMES } from './random-calls.js';

const PRESENT = process.env.PRESENT ?? '.';
const READ = /^GET |^db\.[^;]*\.(?:find|count|value)\([^;]*$/;

/** Returns a function that makes a call at a new node of the release. The wording of errors and notes may change. */
async function aCaller(release: string): Promise<(call: string) => Promise<string>> {
  const [program, port] = [commandOf(buildOf(release)), await freePort(new Set())];
  const node = new RegionProcess({ region: 'us', cluster: 'answers', join: [], port, flags: [], program }, (reason) => {
    throw reason;
  });
  atTheEnd(() => node.kill());
  await node.start();
  await node.bootstrap();
  const [db, redis] = [await aPreviousClient(node.url, release), await RawClient.open(node.url)];

  // The node closes a connection that never names its protocol.
  await redis.call('PING');

  async function answerTo(call: string): Promise<unknown> {
    if (call.startsWith('db.')) {
      const run = runInThisContext(`async (db) => ${call}`);
      return run(db).catch((error) => error.code ?? Promise.reject(error));
    }
    const [, method, path, body, name, value] = /^(\w+) (\/\S*)(?: ([^|]+))?(?: \| (.+): (.+))?$/.exec(call) ?? [];
    if (path !== undefined) {
      const response = await fetch(node.url + path, { method, body, headers: name ? { [name]: value } : {} });
      const text = await response.text();
      const result = text && JSON.parse(text);
      return [response.status, response.ok ? result : result.code, response.headers.get('idempotent-replayed')];
    }
    const replies = [];
    for (const words of call.startsWith('[') ? [JSON.parse(call)] : call.split('; ').map((one) => one.split(' ')))
      replies.push(await redis.call(...words));
    return replies;
  }
  return async (call) =>
    inspect(inFixedOrder(withoutWording(await answerTo(call)), /order=-?(\w+)/.exec(call)?.[1]), {
      depth: 9,
      sorted: true,
    }).replaceAll(/\s+/g, ' ');
}

/** Sorts documents by id where a query promises no order: all of them, or those that tie in `field`. */
function inFixedOrder(answer, field) {
  if (!Array.isArray(answer)) return answer;
  if (!answer.every((item) => item?.doc !== undefined)) return answer.map((item) => inFixedOrder(item, field));
  const rankOf = ({ doc }) => answer.findIndex((other) => other.doc[field] === doc[field]);
  return answer.toSorted((a, b) => rankOf(a) - rankOf(b) || a.id.localeCompare(b.id));
}

function withoutWording(answer) {
  if (answer instanceof Error) return `error ${answer.message.split(' ')[0]}`;
  if (Array.isArray(answer)) return answer.map(withoutWording);
  return answer?.reasons === undefined ? answer : { ...answer, reasons: answer.reasons.length };
}

it('gives the answers of the previous release, or corrected ones', { timeout: 600_000 }, async () => {
  const callers = [await aCaller(PREVIOUS), await aCaller(PRESENT)];
  const differences: string[] = [];
  const unused = new Set(CORRECTED_ANSWERS);
  for (const topic of TOPIC_NAMES)
    for (const seed of seeds(extent(20, 400))) {
      const program = await randomProgram(topic, seed);
      for (const [i, call] of program.entries()) {
        const [before, now] = await Promise.all(callers.map((make) => make(call)));
        if (before === now) continue;
        const question = { earlier: program.slice(0, i), call, before };
        const corrected = CORRECTED_ANSWERS.find(({ intended }) => intended(question) === now);
        if (corrected === undefined)
          differences.push(`${topic} ${seed}, call ${i}: ${call} gave ${before}, now ${now}`);
        unused.delete(corrected);
        // After a write the data differs, and with it all later answers.
        if (!READ.test(call)) break;
      }
    }
  expect(differences.join('\n')).toBe('');
  // An entry that excuses nothing could hide a later fault.
  const isUsualRun = process.env.PREVIOUS === undefined && process.env.SEED === undefined;
  expect(isUsualRun ? [...unused].map(({ corrects }) => corrects) : []).toEqual([]);
});
