/**
 * Collects the settings of a node. Each option comes from the first of these sources that has it:
 *
 *   1. a flag                    --listen
 *   2. an environment variable   MERGANSER_LISTEN
 *   3. merganser.toml            listen = "…"
 *   4. the default
 *
 * `readSettings` has two stages. `collectSettings` picks the text and source of each option: a `Setting`.
 * `resolveSettings` then parses these texts into the typed `Settings`. An error names the setting and its source.
 */
import { existsSync } from 'node:fs';
import { MerganserError } from '../../base/error.js';
import { PARTITIONED_FLUSH_MS } from '../../node/runtime/config.js';
import { nearestTo } from '../../base/known-options.js';
import type { ListenAddress } from '../../node/runtime/config.js';
import type { NodeOptions } from '../../node/assembly/node-options.js';
import { withHomeFolder } from './home-folder.js';
import { SERVER_OPTIONS, type ServerOption, type ServerOptions } from './server-options.js';
import { DEFAULT_FILE, type FileSetting, readSettingsFile } from './settings-file.js';

export interface ListeningOptions extends NodeOptions {
  readonly listen: ListenAddress;
}

export interface Settings {
  readonly node: ListeningOptions;
  readonly jsonLogs: boolean;
  readonly logLevel: string;
  readonly threads?: ServerOptions['threads'];
}

/** Flags as commander returns them: text, several texts, or a switch. */
export type Flags = Readonly<Record<string, string | readonly string[] | boolean | undefined>>;
export type Environment = Readonly<Record<string, string | undefined>>;

/** The value of one option as text, and where it was set. */
export interface Setting {
  readonly option: ServerOption;
  /** Undefined if it is not set and has no default. */
  readonly texts: readonly string[] | undefined;
  /** The flag, the variable, the line of the file such as `merganser.toml:3 (region)`, or `default`. */
  readonly source: string;
  /**
   * The user ID that owns merganser.toml. In a folder such as /tmp, another user could plant that file, so
   * other-user.ts checks the owner. Undefined if the setting is not from a file, or if the user chose the file with
   * `--config`.
   */
  readonly owner?: number | undefined;
}

const VARIABLE_PREFIX = 'MERGANSER_';
export const DEFAULT_SOURCE: string = 'default';
/** Replaces the value of a secret. */
const MASK = '(hidden)';
/** The option that selects the file. The file itself cannot contain it. */
const FILE_OPTION = 'config';
/** Valid environment variables that are not options of a node. Commands that send requests to a node read them. */
const COMMAND_VARIABLES = ['token', 'ca', 'timeout', 'source-token'];
const NAMES = [FILE_OPTION, ...COMMAND_VARIABLES, ...SERVER_OPTIONS.map(({ name }) => name)];
const ISSUER_SETTINGS = [
  'jwt-issuer',
  'jwt-audience',
  'jwt-allow',
  'jwks-url',
  'jwt-key-file',
  'jwt-secret-file',
  'jwt-same-users-as',
];
const SECOND_MS = 1000;

/** Collects and checks all settings. Errors: BAD_CONFIG. */
export function readSettings(flags: Flags, environment: Environment): Settings {
  return resolveSettings(collectSettings(flags, environment));
}

/** Returns the setting of every option, without checking the values. Errors: BAD_CONFIG for unknown names. */
export function collectSettings(flags: Flags, environment: Environment): Setting[] {
  checkVariables(environment);
  const path = chosenFile(flags, environment);
  if (path !== undefined) return combineSettings(flags, environment, readSettingsFile(path).settings);
  if (!existsSync(DEFAULT_FILE)) return combineSettings(flags, environment, new Map());
  // The user has not chosen this file explicitly, so record its owner for the checks in other-user.ts.
  const { settings, owner } = readSettingsFile(DEFAULT_FILE);
  const owned = new Map([...settings].map(([name, setting]) => [name, { ...setting, owner }]));
  return combineSettings(flags, environment, owned);
}

/** The settings file that the user has named, if any. */
export function chosenFile(flags: Flags, environment: Environment): string | undefined {
  const path = flags[FILE_OPTION] ?? environment[variable(FILE_OPTION)];
  return path === undefined || path === '' ? undefined : String(path);
}

/** Returns the settings that the flags define, by name. Errors: BAD_CONFIG for wrong values. */
export function settingsIn(flags: Flags): Readonly<Record<string, readonly string[]>> {
  const settings = combineSettings(flags, {}, new Map());
  resolveSettings(settings); // Throws for an invalid value.
  const changed = settings.filter(({ source }) => source !== DEFAULT_SOURCE);
  return Object.fromEntries(changed.map(({ option, texts = [] }) => [option.name, texts]));
}

/** The value of a setting for people and logs; null if there is none. Secrets are masked. */
export function shownValue({ option, texts }: Setting): string | readonly string[] | null {
  if (texts === undefined) return null;
  if (option.isSecret === true) return MASK;
  return option.isRepeatable === true ? texts : (texts[0] ?? null);
}

/** The settings that are not defaults, by name, for logs. */
export function changedSettings(
  settings: readonly Setting[],
): Readonly<Record<string, string | readonly string[] | null>> {
  const changed = settings.filter(({ source }) => source !== DEFAULT_SOURCE);
  return Object.fromEntries(changed.map((setting) => [setting.option.name, shownValue(setting)]));
}

/** Applies the order of precedence to sources that are already loaded. Returns one setting per option. */
export function combineSettings(
  flags: Flags,
  environment: Environment,
  file: ReadonlyMap<string, FileSetting>,
): Setting[] {
  // A node prefers `secret-file` to `secret`. But a variable must override merganser.toml, so ignore the file's
  // `secret-file` if MERGANSER_SECRET is set.
  const hasSecretVariable = (environment[variable('secret')] ?? '') !== '';
  const fromFile = new Map([...file].filter(([name]) => !hasSecretVariable || name !== 'secret-file'));
  const settings = SERVER_OPTIONS.map((option) => {
    const setting = findSetting(option, flags, environment, fromFile);
    return { ...setting, option, texts: option.isPath === true ? setting.texts?.map(withHomeFolder) : setting.texts };
  });
  const hasPartitions = settings.some(({ option, texts }) => option.name === 'partitions' && Number(texts?.[0]) > 1);
  const flush = settings.find(({ option, source }) => option.name === 'flush' && source === DEFAULT_SOURCE);
  if (hasPartitions && flush !== undefined) flush.texts = [`${PARTITIONED_FLUSH_MS}`];
  return settings;
}

/** Converts settings into the options of a node. Errors: BAD_CONFIG. */
export function resolveSettings(settings: readonly Setting[]): Settings {
  const options: ServerOptions = Object.assign({}, ...settings.map(parseSetting));
  const { jsonLogs = false, logLevel = 'info', threads, jwtIssuerFiles, ...node } = options;
  const issuers = jwtIssuerFiles && { jwtIssuers: jwtIssuerFiles.map(readIssuerFile) };
  return { node: { ...node, ...issuers } as ListeningOptions, jsonLogs, logLevel, threads };
}

/** Reads the settings of a further issuer of JWTs. Errors: BAD_CONFIG. */
function readIssuerFile(path: string): ServerOptions {
  const options = [...readSettingsFile(path).settings].map(([name, setting]) => {
    const option = SERVER_OPTIONS.find((one) => one.name === name);
    if (option !== undefined && ISSUER_SETTINGS.includes(name)) return parseSetting({ ...setting, option });
    throw new MerganserError('BAD_CONFIG', `${setting.source}: an issuer has only ${ISSUER_SETTINGS.join(', ')}`);
  });
  return Object.assign({}, ...options);
}

/** Parses one setting, and adds its source to any error. Errors: BAD_CONFIG. */
function parseSetting({ option, texts, source }: Setting): ServerOptions {
  const [first, ...others] = texts ?? [];
  if (first === undefined) return {};
  // Detect a flag without a value. If `$REGION` is empty in `--region $REGION --insecure`, commander takes `--insecure`
  // as the region.
  const flag = source === `--${option.name}` ? texts?.find((text) => text.startsWith('--')) : undefined;
  if (flag !== undefined)
    throw new MerganserError('BAD_CONFIG', `${source}: the value is missing before ${flag.split('=')[0]}`);
  try {
    return option.read([first, ...others]);
  } catch (error) {
    if (error instanceof MerganserError) throw new MerganserError('BAD_CONFIG', `${source}: ${error.message}`);
    throw error;
  }
}

/** The value of an option from the first source that has one, in the order that the header describes. */
function findSetting(
  { name, isRepeatable, defaultText }: ServerOption,
  flags: Flags,
  environment: Environment,
  file: ReadonlyMap<string, FileSetting>,
): Omit<Setting, 'option'> {
  const flag = flags[flagProperty(name)];
  if (flag !== undefined) return { texts: Array.isArray(flag) ? flag : [String(flag)], source: `--${name}` };
  const text = isInjected(variable(name), environment) ? '' : (environment[variable(name)] ?? '');
  const texts = isRepeatable === true ? text.split(',').map((part) => part.trim()) : [text];
  const values = texts.filter((part) => part !== '');
  if (values.length > 0) return { texts: values, source: variable(name) };
  return file.get(name) ?? { texts: defaultText === undefined ? undefined : [defaultText], source: DEFAULT_SOURCE };
}

/** The environment variable of an option. */
export function variable(name: string): string {
  return `${VARIABLE_PREFIX}${name.toUpperCase().replaceAll('-', '_')}`;
}

/** The name that commander gives to a flag: camel case, without hyphens. */
function flagProperty(name: string): string {
  return name.replaceAll(/-(.)/g, (_, letter: string) => letter.toUpperCase());
}

/** Whether Kubernetes has set the variable for a Service, such as MERGANSER_REDIS_PORT for merganser-redis. */
function isInjected(name: string, environment: Environment): boolean {
  if (/_SERVICE_(?:HOST$|PORT(?:_|$))|_PORT_\d+_(?:TCP|UDP|SCTP)/.test(name)) return true;
  return name.endsWith('_PORT') && /^(?:tcp|udp|sctp):\/\//.test(environment[name] ?? '');
}

function unknownVariables(environment: Environment): string[] {
  const known = new Set(NAMES.map(variable));
  return Object.keys(environment).filter(
    (name) => name.startsWith(VARIABLE_PREFIX) && !known.has(name) && !isInjected(name, environment),
  );
}

/** Refuses variables that look like a typo of a valid name. Other unknown ones may belong to the user's programs. */
function checkVariables(environment: Environment): void {
  for (const name of unknownVariables(environment)) {
    const nearest = nearestTo(name.slice(VARIABLE_PREFIX.length), NAMES);
    if (nearest !== undefined)
      throw new MerganserError('BAD_CONFIG', `there is no variable ${name}; did you mean ${variable(nearest)}?`);
  }
}

/** Describes what is valid, but probably not meant: unknown variables, and times that look like seconds. */
export function warningsAbout(settings: readonly Setting[], environment: Environment): string[] {
  const warnings = unknownVariables(environment).map((name) => {
    const similar = NAMES.map(variable).findLast((known) => name.startsWith(known));
    const remedy = similar === undefined ? 'merganser config lists the settings' : `did you mean ${similar}?`;
    return `${name} is no setting, and is ignored; ${remedy}`;
  });
  for (const { option, texts, source } of settings) {
    const [ms, usualMs] = [Number(texts?.[0]), Number(option.defaultText ?? SECOND_MS)];
    // Times that are usually some milliseconds, such as that of --flush, are not suspect.
    if (option.value !== '<time>' || usualMs < SECOND_MS) continue;
    if (ms > 0 && (ms < SECOND_MS || ms < usualMs / 15))
      warnings.push(`${source}: ${ms} means ${ms} milliseconds; write ${ms}s for seconds, or ${ms}ms`);
  }
  return warnings;
}
