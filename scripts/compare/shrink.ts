/** Makes a program as short and plain as it can be while it still shows a difference. */
import { CLIENTS, type Program, REGIONS, type Step } from './programs.js';

/** Parts of a step that it can do without: an option, a write of a transaction, or a Redis command. */
const PARTS =
  /\b(?:ttl|expireAt|id|durable|timeoutMs|failFast): [^,}]+,? ?|tx\.[^;]+; |\?ttl=\d+|(?<=; )[A-Z][^;']+; /g;

/** Few differences need these, and it takes one run to remove them all. */
const GROUPS = [/^(kill|loseDisk|reboot|restart|outlast)/, /^(failOver|loseAnswers)/, /^heal/];

/** In the result, each step and each such part is needed. @param hint a word in the steps that probably matter */
export async function shrink(
  program: Program,
  hint: string,
  differs: (program: Program) => Promise<boolean>,
): Promise<Program> {
  let best = program;
  const attempt = async (steps: readonly Step[], changes: Partial<Program> = {}): Promise<boolean> => {
    const next = { ...best, ...changes, steps };
    const isBetter = await differs(next);
    if (isBetter) best = next;
    return isBetter;
  };
  await attempt(best.steps.filter(({ code, forms }) => forms.length === 0 || code.includes(hint)));
  for (const group of GROUPS) await attempt(best.steps.filter(({ code }) => !group.test(code)));
  for (let before: Program | undefined; before !== best;) {
    let size = before === undefined ? Math.ceil(best.steps.length / 3) : 1;
    before = best;
    for (; size > 0; size >>= 1)
      for (let end = best.steps.length; end > 0; end -= size) {
        const start = Math.max(0, end - size);
        await attempt(best.steps.toSpliced(start, end - start));
      }
    for (let i = 0; i < best.steps.length; i++)
      for (const plainer of plainerThan(best.steps[i]!))
        if (await attempt(best.steps.with(i, plainer))) {
          i--;
          break;
        }
    const third = new RegExp(`'${REGIONS[2]}'|\\b${CLIENTS[2]}\\b`);
    if (best.regions.length > 2 && !best.steps.some(({ code }) => third.test(code)))
      await attempt(best.steps, { regions: REGIONS.slice(0, 2) });
    if (best.hasDisks && !best.steps.some(({ code }) => code === 'reboot()'))
      await attempt(best.steps, { hasDisks: false });
  }
  return best;
}

function plainerThan(step: Step): Step[] {
  const { code } = step;
  const shorter = [...code.matchAll(PARTS)].map(({ 0: part, index }) =>
    (code.slice(0, index) + code.slice(index + part.length)).replace(', }', ' }').replace(/(, )?\{ \}\)/, ')'),
  );
  const unwrapped = [
    code.replace(/transaction\(\(tx\) => \{ tx\.([^;]+); \}\)$/, '$1'),
    code.replace(/MULTI; ([^;]+); EXEC/, '$1'),
  ];
  return [
    ...(step.isAwaited ? [] : [{ ...step, isAwaited: true }]),
    ...[...shorter, ...unwrapped]
      .filter((one) => one !== code && !/=> (\)|\{ \})|MULTI; (MG.ONCE \w+; )?EXEC/.test(one))
      .map((one) => ({ ...step, code: one })),
  ];
}
