import { mkdtemp, readFile, writeFile } from 'node:fs/promises';
import { homedir, tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, it } from 'vitest';
import { SERVER_OPTIONS } from '../../src/cli/settings/server-options.js';
import { type Environment, type Flags, readSettings, variable } from '../../src/cli/settings/settings.js';
import type { NodeOptions } from '../../src/node/assembly/node-options.js';
import { run } from './run.js';

const nodeOptions = (flags: Flags, environment: Environment = {}): NodeOptions => readSettings(flags, environment).node;

/** The code and message with which the settings are refused. */
function refusal(flags: Flags, environment: Environment = {}): string {
  try {
    readSettings(flags, environment);
  } catch (error) {
    return `${(error as { code: string }).code} ${(error as Error).message}`;
  }
  return 'nothing was wrong';
}

describe('a setting', () => {
  it('has a sensible default', () => {
    expect(readSettings({}, {})).toEqual({
      node: {
        region: 'local',
        redisPrimary: true,
        redisReplicaRole: false,
        moveRate: 50_000_000,
        repairAfterMs: 60_000,
        cluster: 'merganser',
        listen: { host: '127.0.0.1', port: 7400 },
        dropAfterMs: 3_600_000,
        flushMs: 12,
        compress: true,
        graceMs: 10_000,
        idRetentionMs: 86_400_000,
        standbyRights: 'minimal',
        joinMs: 5_000,
        stopMs: 8_000,
        slowMs: 10,
        spill: 'file',
        insecure: false,
        fsync: '1s',
        acceptDamage: false,
        failoverAsync: false,
        copies: 2,
      },
      jsonLogs: false,
      logLevel: 'info',
    });
  });

  it('comes from the flag, otherwise from the environment', () => {
    const environment = {
      MERGANSER_REGION: 'eu',
      MERGANSER_LISTEN: ':9000',
      MERGANSER_JOIN: 'a:1, ws://b:2',
      MERGANSER_JOIN_TIMEOUT: '250',
      MERGANSER_JSON_LOGS: 'yes',
    };
    const settings = readSettings({ region: 'us', join: ['c:3'], flush: '0' }, environment);
    expect(settings.node).toMatchObject({ region: 'us', join: ['ws://c:3/peer'], flushMs: 0, joinMs: 250 });
    expect(settings.jsonLogs).toBe(true);
    expect(settings.node.listen).toEqual({ host: '127.0.0.1', port: 9000 });
    expect(nodeOptions({}, environment).join).toEqual(['ws://a:1/peer', 'ws://b:2/peer']);
    expect(nodeOptions({ noCompress: true }).compress).toBe(false);
    expect(nodeOptions({}, { MERGANSER_NO_COMPRESS: '1' }).compress).toBe(false);
    expect(nodeOptions({}, { MERGANSER_NO_COMPRESS: 'no' }).compress).toBe(true);
    expect(nodeOptions({ advertise: ['none'] }).advertise).toEqual([]);
    expect(nodeOptions({}, { MERGANSER_ADVERTISE: 'a:1,b:2' }).advertise).toEqual(['ws://a:1/peer', 'ws://b:2/peer']);
  });

  it('accepts a time in milliseconds or with a unit', () => {
    const times = ['250', '0', '250ms', '1.5s', '2m'];
    expect(times.map((grace) => nodeOptions({ grace }).graceMs)).toEqual([250, 0, 250, 1500, 120_000]);
    for (const wrong of ['', 'soon', '-1', '1e99', '2m30', '400d'])
      expect(refusal({ grace: wrong })).toBe(
        `BAD_CONFIG --grace: "${wrong}" is not a number of milliseconds from 0 to 86400000, or a time like 30s`,
      );
  });

  it('accepts a memory limit with a unit, and refuses one that is too small for a node', () => {
    const memory = (text: string): number | undefined => nodeOptions({ maxMemory: text }).maxMemory;
    expect(['512mb', '2GB', '1.5gb', '200000000'].map(memory)).toEqual([512e6, 2e9, 1.5e9, 2e8]);
    expect(() => memory('2 gigabytes')).toThrow('--max-memory: "2 gigabytes" is not an amount of memory');
    expect(() => memory('64mb')).toThrow('--max-memory: a node needs at least 128mb of memory');
  });

  it('for bandwidth accepts bytes per second, with or without a unit', () => {
    const bandwidth = (text: string): number | undefined => nodeOptions({ maxBandwidth: text }).maxBandwidth;
    expect(['500kb', '10mb', '1.5GB', '20000', '20000b'].map(bandwidth)).toEqual([500e3, 10e6, 1.5e9, 20e3, 20e3]);
    expect(nodeOptions({}, { MERGANSER_MAX_BANDWIDTH: '1gb' }).maxBandwidth).toBe(1e9);
    expect(() => bandwidth('')).toThrow('--max-bandwidth');
    for (const wrong of ['fast', '-1mb', '10 Mbit', '1e6', '5kb', '0'])
      expect(refusal({}, { MERGANSER_MAX_BANDWIDTH: wrong })).toMatch(/^BAD_CONFIG MERGANSER_MAX_BANDWIDTH: /);
  });

  it('for default expiries consists of the beginning of keys and a time', () => {
    const rules = ['session:=30m', 'a=b=1.5s', '=7d', 'x=250ms'];
    const ttl = { 'session:': 1_800_000, 'a=b': 1500, '': 604_800_000, x: 250 };
    expect(nodeOptions({ ttl: rules }).ttl).toEqual(ttl);
    expect(nodeOptions({}, { MERGANSER_TTL: rules.join(',') }).ttl).toEqual(ttl);
    for (const wrong of ['session:', 'session:=30', 'session:=0s', 'session:=-1m', 'session:=soon'])
      expect(refusal({ ttl: [wrong] })).toMatch(`BAD_CONFIG --ttl: "${wrong}" is not the beginning of keys`);
  });

  it('for a beginning of keys can contain commas', () => {
    const cache = ['geo:52,13:', 'ou=sales,dc=example', 'a,b', 'row:,'];
    expect(nodeOptions({ cache }).cache).toEqual(cache);
    expect(nodeOptions({ ttl: ['geo:52,13:=1s'] }).ttl).toEqual({ 'geo:52,13:': 1000 });
  });

  it.each([
    ['ttl', 'session:*=30m', 'not a pattern'],
    ['ttl', 'a:=1m,b:=2m', 'repeat the option'],
    ['cache', 'user:*:page', 'not a pattern'],
    ['cache', 'cache:,answer/', 'repeat the option'],
    ['allowOrigin', 'a.example', 'is not an origin'],
    ['allowHost', 'https://db.example', 'is not a host name'],
  ])('%s that would never match is refused: %s', (name, value, advice) => {
    expect(refusal({ [name]: [value] })).toMatch(new RegExp(`^BAD_CONFIG --[a-z-]+: .*${advice}`));
  });

  it('of a misspelt variable is refused with the nearest name, but other variables with the prefix are ignored', () => {
    expect(refusal({}, { MERGANSER_REGOIN: 'eu' })).toContain('did you mean MERGANSER_REGION?');
    // Kubernetes sets these for a service named merganser.
    const service = { MERGANSER_SERVICE_HOST: '10.0.0.9', MERGANSER_PORT: 'tcp://10.0.0.9:7400' };
    expect(readSettings({}, service)).toEqual(readSettings({}, {}));
  });

  it('is named with its source if it is wrong', () => {
    expect(refusal({ flush: 'fast' })).toMatch(/^BAD_CONFIG --flush: "fast"/);
    expect(refusal({}, { MERGANSER_FLUSH: '-1' })).toMatch(/^BAD_CONFIG MERGANSER_FLUSH: "-1"/);
    expect(refusal({ listen: 'nowhere' })).toMatch(/^BAD_CONFIG --listen: "nowhere"/);
    expect(refusal({ listen: '127.0.0.1:99999' })).toMatch(/^BAD_CONFIG --listen/);
    expect(refusal({ region: 'two words' })).toMatch(/^BAD_CONFIG --region/);
    expect(refusal({ join: ['ftp://x'] })).toMatch(/^BAD_CONFIG --join/);
    expect(refusal({ join: ['none', 'us:7400'] })).toMatch(/^BAD_CONFIG --join: "none" cannot be combined/);
    expect(refusal({ data: '--region' })).toBe('BAD_CONFIG --data: the value is missing before --region');
    expect(refusal({ advertise: ['ws://10.0.0.2:7400/#eu'] })).toMatch(/^BAD_CONFIG --advertise: .*fragment/);
    const many = Array.from({ length: 9 }, (_, i) => `10.0.0.${i}:7400`);
    expect(refusal({ advertise: many })).toMatch(/^BAD_CONFIG --advertise: 9 /);
    expect(refusal({ fsync: 'daily' })).toBe('BAD_CONFIG --fsync: "daily" is none of always, 1s, off');
    expect(refusal({}, { MERGANSER_JSON_LOGS: 'maybe' })).toMatch(/^BAD_CONFIG MERGANSER_JSON_LOGS/);
    expect(refusal({}, { MERGANSER_NO_COMPRESS: 'maybe' })).toMatch(/^BAD_CONFIG MERGANSER_NO_COMPRESS/);
  });
});

describe('merganser.toml', () => {
  const aFile = async (...lines: readonly string[]): Promise<{ folder: string; config: string }> => {
    const folder = await mkdtemp(join(tmpdir(), 'merganser-'));
    const config = join(folder, 'merganser.toml');
    await writeFile(config, lines.join('\n'));
    return { folder, config };
  };

  it('applies below the environment and flags, with paths relative to the file', async () => {
    const lines = ['region = "eu"', 'flush = 7', 'grace = "20s"', 'data = "data"', 'join = [', '"a:1",', '"b:2" ]'];
    const { folder, config } = await aFile(...lines, 'json-logs = true', 'no-compress = true');
    const settings = readSettings({ config, flush: '5' }, { MERGANSER_GRACE: '1s', MERGANSER_DATA: 'other' });
    expect(settings.node).toMatchObject({ region: 'eu', flushMs: 5, graceMs: 1000, data: 'other', compress: false });
    expect(settings.node.join).toEqual(['ws://a:1/peer', 'ws://b:2/peer']);
    expect(settings.jsonLogs).toBe(true);
    expect(nodeOptions({}, { MERGANSER_CONFIG: config }).data).toBe(join(folder, 'data'));
  });

  it('loses its secret file to a secret in the environment', async () => {
    const { config } = await aFile('secret-file = "secret"');
    const options = nodeOptions({ config }, { MERGANSER_SECRET: 'mgs_new' });
    expect([[options.secret].flat(), options.secretFile]).toEqual([['mgs_new'], undefined]);
  });

  it('keeps the data in memory with none, as the flag and the variable do', async () => {
    const { config } = await aFile('data = "none"');
    for (const options of [
      nodeOptions({ config }),
      nodeOptions({ data: 'none' }),
      nodeOptions({}, { MERGANSER_DATA: 'none' }),
    ])
      expect(options.data).toBeUndefined();
  });

  it('can begin a path with the home folder, as flags and variables can', async () => {
    const data = join(homedir(), 'data');
    const { config } = await aFile('data = "~/data"', 'secret-file = "~secret"');
    expect(nodeOptions({ config })).toMatchObject({ data, secretFile: join(config, '..', '~secret') });
    expect(nodeOptions({ data: '~/data' }).data).toBe(data);
    expect(nodeOptions({}, { MERGANSER_DATA: '~/data' }).data).toBe(data);
  });

  it.each([
    [['# the region', 'regoin = "eu"'], ':2 (regoin): there is no such setting; did you mean region?'],
    [['# written on Windows\r', 'regoin = "eu"\r', ''], ':2 (regoin): there is no such setting'],
    [['x = 1'], ':1 (x): there is no such setting; the settings are region, node, former-node'],
    [['join = [', '"a:1"', ']', '', 'flush = "fast"'], ':5 (flush): "fast" is not a number of milliseconds'],
    [['region = "eu"', 'node = eu-1 # a comment'], ':2 (node): invalid value; write node = "eu-1"'],
    [['join = [ws://a:1, "b:2"]'], ':1 (join): invalid value; write join = ["ws://a:1", "b:2"]'],
    [['region = “eu”'], ':1 (region): invalid value; write region = "eu"'],
    [['no-tls = True'], ':1 (no-tls): invalid value; write no-tls = true'],
    [['region = "eu" "us"'], ':1:15 (region): '],
    [['region = "eu"', 'region = "us"'], ':2:1 (region): '],
    [['[region]', 'name = "eu"'], ':1 (region): the value must be a text, a number, true or false'],
    [['region = ["eu", "us"]'], ':1 (region): the value must be a text, a number, true or false'],
    [['ttl = { session = "30m" }'], ':1 (ttl): the value must be a text, or an array of texts'],
  ])('with %j is refused with file, line and key', async (lines, message) => {
    const { config } = await aFile(...lines);
    expect(refusal({ config })).toContain(`BAD_CONFIG ${config}${message}`);
  });

  it.each(SERVER_OPTIONS.filter(({ isSecret }) => isSecret))('never shows a malformed $name', async ({ name }) => {
    for (const value of ['do/not+show', '“do/not+show”', '"do/not+show', '["do/not+show"]']) {
      const { config } = await aFile(`${name} = ${value}`);
      expect(refusal({ config })).toContain(`(${name}): `);
      expect(refusal({ config })).not.toContain('not+show');
    }
  });

  it('must exist if it was named', () => {
    expect(refusal({ config: '/nowhere/merganser.toml' })).toMatch(/^BAD_CONFIG cannot read \/nowhere/);
  });
});

describe('merganser config', () => {
  it('shows each setting and its source, but no secret', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'merganser-'));
    await writeFile(join(folder, 'merganser.toml'), 'region = "eu"\nsecret = "mgs_do-not-show"\n');
    const environment = { MERGANSER_FLUSH: '9', MERGANSER_JOIN: 'a:1,b:2' };
    const { code, out } = await run(['config', '--node', 'eu-1'], environment, folder);
    expect(code).toBe(0);
    expect(out).toMatch(/^ +region +eu +merganser\.toml:1$/m);
    expect(out).toMatch(/^ +node +eu-1 +--node$/m);
    expect(out).toMatch(/^ +flush +9ms +MERGANSER_FLUSH$/m);
    expect(out).toMatch(/^ +data +\S+merganser-data.eu-1 +default$/m);
    const shown = JSON.parse((await run(['config', '--json'], environment, folder)).out) as Record<string, object>;
    expect(Object.keys(shown)).toEqual(SERVER_OPTIONS.map(({ name }) => name));
    expect(shown.join).toEqual({ value: ['a:1', 'b:2'], source: 'MERGANSER_JOIN' });
    expect(shown.data).toEqual({ value: expect.stringMatching(/merganser-data.eu-7400$/), source: 'default' });
    expect(`${out}${JSON.stringify(shown)}`).not.toContain('do-not-show');
    expect(await run(['config', '--flush', 'fast'], {}, folder)).toMatchObject({ code: 1, out: '' });
  });
});

/** The table in the documentation, one row per option. */
function documentation(): string {
  const code = (text: string): string => `\`${text}\``;
  const rows = SERVER_OPTIONS.map(
    ({ name, value, isRepeatable, isSecret, help, details, defaultText, withoutValue }) => {
      const flag = isSecret
        ? `${code(variable(name))} (no flag)`
        : code(`--${name} ${value?.replaceAll(/[<>]/g, '').toUpperCase() ?? ''}`.trim());
      const cells = [
        flag + (isRepeatable ? ' (repeatable)' : ''),
        defaultText === undefined ? `${withoutValue}`.replace(/^<.*>$/, code) : code(defaultText),
        details === undefined ? help : `${help}. ${details}`,
      ];
      return `| ${cells.join(' | ')} |`;
    },
  );
  return ['| flag | default | |', '|---|---|---|', ...rows].join('\n');
}

it('docs/reference/server.md lists all settings; `vitest -u` writes the list', async () => {
  const page = fileURLToPath(new URL('../../docs/reference/server.md', import.meta.url));
  const text = await readFile(page, 'utf8');
  const [before = '', after = ''] = text.split(/\| flag \| default \|.*?(?=\n\n)/s);
  await expect(before + documentation() + after).toMatchFileSnapshot(page);
});

it('keeps the commas within the rules for JWTs in a variable', () => {
  const rules = ['read:stats/*', '[role=boss]read,write,delete:agents/{sub}/*', 'read,join:online'];
  expect(readSettings({}, { MERGANSER_JWT_ALLOW: rules.join(',') }).node.jwtAllow).toEqual(rules);
});

it('collects writes for longer with partitions, unless --flush is set', () => {
  expect(readSettings({ partitions: '64' }, {}).node.flushMs).toBe(25);
  expect(readSettings({ partitions: '64', flush: '4' }, {}).node.flushMs).toBe(4);
});
