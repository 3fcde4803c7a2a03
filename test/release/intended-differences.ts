/** The tests of the previous release that the present build fails on purpose, each with the wrong result that it corrects. */
export const INTENDED: readonly { test: string; corrects: string }[] = [];

/** Places in its programs that expect a wrong result, with the right one. */
export const INTENDED_EDITS: readonly { file: string; from: string; to: string; corrects: string }[] = [
  {
    file: 'test/node/frontends/rest/openapi.test.ts',
    from: "'ifNew', 'idempotencyKey']",
    to: "'ifNew', 'idempotencyKey', 'idempotencyScope']",
    corrects: 'the description has a further optional header',
  },
];

/** The calls of random-calls.ts that get another answer on purpose. `before` and `now` narrow an entry to such answers. */
export const CORRECTED_ANSWERS: readonly { call: RegExp; before?: RegExp; now?: RegExp; corrects: string }[] = [
  {
    call: /Idempotency-Key/,
    before: /ID_REUSED/,
    now: /^\[ (?:20|404, 'NOT_FOUND')/,
    corrects: 'the different requests of one call could not share a key',
  },
  {
    call: /^(?!.*timeZone).*totals.*(?:berlin|chicago)(?:: \{ \w+: '[-\dT:]+'|:\w+=2)/,
    corrects: 'a limit without an offset was in UTC, although the values have one',
  },
  {
    call: /^(?!.*timeZone).*totals.*local: \{ \w+: '[^']+\+01:00'/,
    corrects: 'a value without an offset was in UTC, although the limits have one',
  },
];
