/**
 * Checks settings that a key keeps for good, such as the cap of a log: a write that declares a different setting must
 * be refused.
 */

/**
 * Returns the setting that the next write may declare: `wanted`, or undefined if the key has a different setting. In
 * that case, it first checks that `write(wanted)` fails with CONFIG_CONFLICT.
 */
export function checkedSetting(
  wanted: number | undefined,
  existing: number | undefined,
  write: (declared: number | undefined) => void,
): number | undefined {
  if (wanted === undefined || existing === undefined || existing === wanted) return wanted;
  try {
    write(wanted);
  } catch (error) {
    if (errorCode(error) === 'CONFIG_CONFLICT') return undefined;
    throw error;
  }
  throw new Error(`a setting of ${wanted} was taken where ${existing} stands`);
}

/**
 * The code of a MerganserError; undefined for other errors. Avoids `instanceof`, because a simulated node may run
 * another release, which has its own copy of the class.
 */
export function errorCode(error: unknown): string | undefined {
  return error instanceof Error && error.name === 'MerganserError' && 'code' in error ? String(error.code) : undefined;
}
