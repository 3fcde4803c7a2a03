/** The settings of `cjson`, and the functions with which a script reads and changes them. */
import { RedisError } from '../resp/redis-error.js';
import { BOOLEAN, type LuaFunction, type LuaStack, NIL } from './lua-stack.js';

type Switch = 'off' | 'on';

export interface JsonSettings {
  /** The maximum nesting depth of tables. */
  readonly encodeDepth: number;
  readonly decodeDepth: number;
  /** Numbers are written with this many significant digits. */
  readonly digits: number;
  /** NaN and the infinities are an error, the bare words `nan` and `inf`, or `null`. */
  readonly encodesInvalid: Switch | 'null';
  readonly decodesInvalid: Switch;
  /** An array is *sparse* if its last index exceeds `sparseSafe`, and `sparseRatio` times its number of items. */
  readonly sparseRatio: number;
  readonly sparseSafe: number;
  /** Whether a sparse array becomes an object, and not an error. */
  readonly convertsSparse: Switch;
  /** Whether decoded arrays are marked, so that an empty one is encoded as `[]` again. */
  readonly marksArrays: Switch;
  /** Has no effect. */
  readonly keepsBuffer: Switch;
}

/** The settings at the start of each script, as in Redis. */
export const JSON_DEFAULTS: JsonSettings = {
  encodeDepth: 1000,
  decodeDepth: 1000,
  digits: 14,
  encodesInvalid: 'off',
  decodesInvalid: 'on',
  sparseRatio: 2,
  sparseSafe: 10,
  convertsSparse: 'off',
  marksArrays: 'off',
  keepsBuffer: 'on',
};

/** A setting, and how to read its value at an index of the stack. */
type Parameter = readonly [name: keyof JsonSettings, read: (stack: LuaStack, index: number) => string | number];

const MAX_INT32 = 2 ** 31 - 1;

const PARAMETERS: Readonly<Record<string, readonly Parameter[]>> = {
  encode_max_depth: [integer('encodeDepth', 1, MAX_INT32)],
  decode_max_depth: [integer('decodeDepth', 1, MAX_INT32)],
  encode_number_precision: [integer('digits', 1, JSON_DEFAULTS.digits)],
  encode_invalid_numbers: [choice('encodesInvalid', 'null')],
  decode_invalid_numbers: [choice('decodesInvalid')],
  encode_sparse_array: [
    choice('convertsSparse'),
    integer('sparseRatio', 0, MAX_INT32),
    integer('sparseSafe', 0, MAX_INT32),
  ],
  decode_array_with_array_mt: [choice('marksArrays')],
  encode_keep_buffer: [choice('keepsBuffer')],
};

/** Each function stores those of its arguments that are not nil, and returns the current values. */
export function jsonSettingFunctions(json: { settings: JsonSettings }): Readonly<Record<string, LuaFunction>> {
  const functionOf =
    (parameters: readonly Parameter[]): LuaFunction =>
    (stack) => {
      stack.size = parameters.length;
      for (const [i, [name, read]] of parameters.entries()) {
        if (stack.type(i + 1) !== NIL) json.settings = { ...json.settings, [name]: read(stack, i + 1) };
        const value = json.settings[name];
        if (typeof value === 'number') stack.pushNumber(value);
        else if (value === 'null') stack.pushText(value);
        else stack.pushBoolean(value === 'on');
      }
      return parameters.length;
    };
  return Object.fromEntries(Object.entries(PARAMETERS).map(([name, parameters]) => [name, functionOf(parameters)]));
}

function integer(name: keyof JsonSettings, min: number, max: number): Parameter {
  const read: Parameter[1] = (stack, index) => {
    const n = Math.trunc(stack.checkedNumber(index));
    if (!(n >= min && n <= max)) throw new RedisError(`expected integer between ${min} and ${max}`);
    return n;
  };
  return [name, read];
}

function choice(name: keyof JsonSettings, ...others: readonly string[]): Parameter {
  const words = ['on', 'off', ...others];
  const read: Parameter[1] = (stack, index) => {
    if (stack.type(index) === BOOLEAN) return stack.boolean(index) ? 'on' : 'off';
    const word = stack.checkedView(index).toString();
    if (!words.includes(word)) throw new RedisError(`expected a boolean, or one of '${words.join("', '")}'`);
    return word;
  };
  return [name, read];
}
