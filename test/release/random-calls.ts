/**
 * Seeded programs of SDK, HTTP and Redis calls, whose answers depend neither on chance nor on the moment. A call is a
 * line of text, so that a difference can be read, and named by a pattern.
 */
import { Random } from '../../src/testing/index.js';
import { randomCommands } from '../node/frontends/redis/random-commands.js';

const HOUR = 3_600_000;
const NOW = Date.now();
/** It is about noon there, so no day ends during the test. */
const ZONE = `Etc/GMT${(new Date(NOW).getUTCHours() - 12).toLocaleString('en', { signDisplay: 'always' })}`;
const CLOCKS = ['11-30T18:00', '11-30T23:30', '12-01T00:30', '12-15T12:00', '12-31T23:30'];

/** In a call, `<a|b>` is a choice, `$name` one of these, and `~` the program's own prefix of keys and ids. */
const CHOICES: Readonly<Record<string, readonly string[]>> = {
  n: ['1', '1', '-1', '2', '35', '0'],
  p: ['1', '2', '35'],
  m: ['ann', 'bob'],
  v: ['1', '"a"', '"7"', 'true', '{"a":1}', '[1,2]', '0.1'],
  id: ['~x', '~x', '~y'],
  once: ['', ", { id: '$id' }", ", { id: '$id' }"],
  key: ['', ' | Idempotency-Key: $id', ' | Idempotency-Key: $id'],
  at: [0.1, 0.2, 5, 24].map((hours) => `${NOW - hours * HOUR}`),
  doc: ['{"state":"<up|ended>","n":$n}', '{"state":"<up|ended>"}', '{"agent":<"ann"|null>}', '{"n":<"7"|2.5>}'],
  where: ['', "state: '<up|ended>'", 'n: { <gt|gte|lt|ne>: $n }', 'agent: null', "state: { in: ['up', 'held'] }"],
  query: ['', 'state=<up|ended>', 'n:<gt|gte|lt|ne>=$n', 'agent=null', 'state:startsWith=e', 'n=7'],
  write: [
    "counter('~count').<increment|decrement>($n$once)",
    "counter('~cents', { scale: 2 }).increment(<0.1|0.35|-1>$once)",
    "register('~value').set($v$once)",
    "map('~map').<set|increment>('$m', $n$once)",
    "set('~set').add('$m'$once)",
    "sorted('~sorted').<set|increment>('$m', $n$once)",
    "log('~log', { cap: 3 }).append($v)",
    "window('~window', { bucket: '1m', keep: '2d' }).add($p, $at)",
    "bounded('~credit').<increment|decrement>($p$once)",
    "collection('~calls').<set|update>('$m', $doc)",
  ],
  read: [
    "db.counter('~count').value()",
    "db.counter('~cents', { scale: 2 }).value()",
    "db.register('~value').get()",
    "db.map('~map').entries()",
    "db.set('~set').values()",
    "db.sorted('~sorted').top(5)",
    "db.log('~log', { cap: 3 }).last(5).then((all) => all.map(({ value }) => value))",
    `db.window('~window', { bucket: '1m', keep: '2d' }).sum(${NOW - 30 * HOUR}, ${NOW})`,
    "db.bounded('~credit').value()",
    "db.collection('~calls').find({})",
    "db.keys('~')",
  ],
  request: [
    'POST /v1/counters/~count {"increment":$n}',
    'PUT /v1/registers/~value $v',
    'POST /v1/maps/~map/$m {"increment":$n}',
    '<PUT|DELETE> /v1/sets/~set/$m',
    'POST /v1/logs/~log?cap=3 {"append":$v}',
    'POST /v1/bounded/~credit {"<increment|decrement>":$p}',
    '<PUT|PATCH> /v1/collections/~calls/$m $doc',
    'DELETE /v1/<counters/~count|registers/~value|collections/~calls/ann>',
    'POST /v1/transaction [{"method":"POST","path":"/v1/counters/~count","body":{"increment":$n}},{"method":"PUT","path":"/v1/registers/~value","body":$v}]',
  ],
  field: ['local', 'berlin', 'chicago', 'utc', 'ms'],
  range: [
    "gte: '2026-12-01', lt: '2027-01-01'",
    "<gt|gte|lt|lte>: '2026-12-01T00:<00|30>:00<|Z|+01:00>'",
    "gte: '2026-12-01T00:00:00+01:00', lt: '2027-01-01T00:00:00+01:00'",
    `<gte|lt>: ${Date.parse('2026-12-01')}`,
  ],
  zone: ['', '', ", by: 'utc:day', timeZone: 'Europe/Berlin'"],
};

const ANY_KEY = '~<count|value|map|set|log|credit>';
const TOPICS: Readonly<Record<string, readonly string[]>> = {
  sdk: [
    'db.$write',
    'db.$write',
    "db.transaction((tx) => { tx.counter('~count').increment($n); tx.<set('~set').add('a')|register('~value').set($v)|bounded('~credit').decrement($p)>; }$once)",
    "db.transaction((tx) => { tx.counter('~count').increment(); }, { if: { '~value': '0' }<|, id: '$id'> })",
    "db.counter('~count').<take|reset>()",
    `db.<delete|persist|settings>('${ANY_KEY}')`,
    `db.expire('${ANY_KEY}', '1h')`,
    `db.ttl('${ANY_KEY}').then((ms) => [ms > 0, ms === Infinity])`,
    `db.set('${ANY_KEY}').add('a')`,
    "db.collection('~calls').<find|count>({ $where })",
    "db.collection('~calls').totals({ $where }, { <|sum: 'n'|by: 'state'> }).value()",
    "db.totals('~').value()",
    '$read',
  ],
  http: [
    '$request$key',
    '$request$key',
    '$request | <If-None-Match: *|If-Match: "0"|If-Match: *>',
    'GET /v1/<counters/~count|registers/~value|maps/~map|sets/~set|bounded/~credit|keys?prefix=~|totals?prefix=~>',
    'GET /v1/collections/~calls?<|count&|order=-n&>$query',
    'GET /v1/totals/~calls?<|sum=n&|by=state&>$query',
  ],
  ids: [
    "db.counter('~count').increment($n, { id: '$id' })",
    "db.transaction((tx) => { tx.counter('~count').increment($n); }, { id: '$id' })",
    'POST /v1/counters/~count {"increment":$n} | Idempotency-Key: $id',
    '<PUT|PATCH> /v1/collections/~calls/ann $doc | Idempotency-Key: $id',
    'MULTI; MG.ONCE $id; INCRBY ~count $n<|; SADD ~set $m|; HINCRBY ~map $m 1>; EXEC',
    '<GET|DEL|TYPE> ~count',
  ],
  dates: [
    "db.collection('~calls').<find|count>({ $field: { $range } })",
    "db.collection('~calls').totals({ $field: { $range } }, { sum: 'cents'$zone }).value()",
    "db.collection('~calls').totals({}, { values: { part: { share: { $field: { $range } } } } }).value()",
    "db.collection('~calls').totals({}, { sum: '<cents|talk|price>', by: '$field:<day|hour|month>'<|, timeZone: 'America/Chicago'> }).value()",
    "db.collection('~calls').totals({ <talk|price|cents>: { <gt|lte>: <60|'00:01:00'|'$5.00'> } }).value()",
    `db.collection('~calls').totals({}, { time: 'recent', <span: '1h'|today: '${ZONE}'|today: '${ZONE}', ago: '1d'>, sum: 'cents' }).value()`,
    "db.collection('~calls').totals({}, { by: ['queue'], values: { x: { <avg|min|max|p90|distinct>: '<cents|talk|price>' } } }).value()",
    'GET /v1/totals/~calls?sum=cents&$field:gte=2026-12-01&$field:lt=2027-01-01',
  ],
};

const DATED = CLOCKS.map((clock, i) => {
  const local = `2026-${clock}:00`;
  const times = `local: '${local}', berlin: '${local}+01:00', chicago: '${local}-06:00', utc: '${local}Z', ms: ${Date.parse(`${local}Z`)}`;
  const rest = `recent: $at, cents: ${10 ** i}, talk: '00:0<0|1|2>:<00|30>', price: '$<4|12>.50', queue: '$m'`;
  return `db.collection('~calls', { indexes: [<|'$field'>] }).set('${i}', { ${times}, ${rest} })`;
});

export const TOPIC_NAMES: readonly string[] = [...Object.keys(TOPICS), 'redis'];

/** Redis commands that need no escapes are text, and the others JSON. */
export async function randomProgram(topic: string, seed: number): Promise<string[]> {
  if (topic === 'redis') return (await randomCommands(seed, 4, 30)).map((command) => JSON.stringify(command));
  const random = Random.seeded(seed);
  const pick = (items: readonly string[]): string => items[random.between(0, items.length - 1)] as string;
  const fill = (form: string): string =>
    form
      .replaceAll(/\$([a-z]+)/g, (_, name) => fill(pick(CHOICES[name])))
      .replaceAll(/<([^<>]*)>/g, (_, choices) => pick(choices.split('|')));
  const calls = Array.from({ length: 12 }, () => pick(TOPICS[topic]));
  const forms = topic === 'dates' ? [...DATED, ...calls] : [...calls, ...CHOICES.read];
  return forms.map((form) => fill(form).replaceAll('~', `${topic}${seed}-`));
}
