/** Places in the programs of the previous release that expect a wrong result, with the right one. */
export const INTENDED_EDITS: readonly { file: string; from: string; to: string; corrects: string }[] = [];

/** The calls of random-calls.ts that get another answer on purpose. `before` and `now` narrow an entry to such answers. */
export const CORRECTED_ANSWERS: readonly { call: RegExp; before?: RegExp; now?: RegExp; corrects: string }[] = [
  {
    call: /\bid: '|Idempotency-Key|MG\.ONCE/,
    now: /ID_REUSED|'QUEUED', 'error ERR'|duplicate: true|204, '', 'true'|'QUEUED', \[ 0,/,
    corrects: 'a write that shares its id and an operation with an earlier one is skipped or refused',
  },
  {
    call: /\bid: '|Idempotency-Key|MG\.ONCE/,
    before: /ID_REUSED|duplicate: true|'QUEUED', \[ 0,/,
    corrects: 'writes with one id but no common operation both count',
  },
];

/** A row matches a difference of `npm run compare` once its program has shrunk, so that each step in it is needed. */
export interface IntendedDifference {
  /** The letters of the issue that has ordered it. */
  readonly issue: string;
  readonly corrects: string;
  /** An `acceptance` is a write that only the previous release refuses. Its story is that one step. */
  readonly what: 'value' | 'expiry' | 'refusal' | 'acceptance';
  /** Each matches a step of the story. */
  readonly needs: readonly RegExp[];
  /** How many steps each of `needs` must match; 1 by default. */
  readonly steps?: number;
  /** Matches no step. */
  readonly without?: RegExp;
  /** These match the two results below the story. */
  readonly before: RegExp;
  readonly now: RegExp;
}

const [NEVER, TIMED, ABSENT, PRESENT] = [/^never$/, /^in \d+ s$/, /^absent$/, /^(?!absent$)/];
/** Keys under `tmp.` have a default ttl. */
const SETS_EXPIRY = /ttl|expire|EXPIRE| EX |tmp\./;
const EDITS_REGISTER =
  /register'\)\.increment|registers\/.*increment|(INCRBY|INCRBYFLOAT|APPEND) \w+\.register|KEEPTTL/;
const SETS_DOCUMENT = /collection\([^)]*\)\.set|PUT \/v1\/collections/;
const UPDATES_DOCUMENT = /\)\.update\(|PATCH/;
const UNAWAITED_DEBIT = /^(?!await).*decrement/;
const DEPOSIT_WITH_EXPIRY = /bounded\([^)]*\)\.increment\(\d+, \{.*(ttl|expireAt)/;
const INCREMENTS = /increment|INCRBY/;
/** Only programs that give different writes the same id have ids of one letter. */
const SHARES_AN_ID = /id: '\w'|MG\.ONCE \w;/;
const REMOVES = /delete|DEL|clear|reset|take|disable|remove|trim|REM|POP|TRIM/;

/** Where the programs of `npm run compare` end otherwise than on the previous release, on purpose. */
export const INTENDED_DIFFERENCES: readonly IntendedDifference[] = [
  {
    issue: 'BP',
    corrects: 'an edit of a register defeated a concurrent expiry',
    what: 'expiry',
    needs: [EDITS_REGISTER, SETS_EXPIRY],
    before: /./,
    now: /./,
  },
  {
    issue: 'BP',
    corrects: 'the same, where one of the two times has passed',
    what: 'value',
    needs: [EDITS_REGISTER, SETS_EXPIRY],
    before: PRESENT,
    now: ABSENT,
  },
  {
    issue: 'BP',
    corrects: 'the remains of an earlier key defeated the expiry of a concurrent creation',
    what: 'expiry',
    needs: [SETS_EXPIRY],
    without: /\.register/,
    before: NEVER,
    now: TIMED,
  },
  {
    issue: 'BP',
    corrects: 'the same, where the time of that creation has passed',
    what: 'value',
    needs: [/^await.*(expire\(|EXPIRE)/, /^(?!await).*ttl: '(5|15|45)s'/],
    without: /\.register/,
    before: PRESENT,
    now: ABSENT,
  },
  {
    issue: 'BP',
    corrects: 'the same, where the key has expired since, and another type has taken its name',
    what: 'refusal',
    needs: [/expire\(|EXPIRE/, /^(?!await).*ttl/],
    before: /^accepted$/,
    now: /^TYPE_CONFLICT$/,
  },
  {
    issue: 'BP',
    corrects: 'the remains of an earlier key changed what is left of one that has expired in a network partition',
    what: 'value',
    needs: [
      /ttl: '(5|15|45)s'|ttl=(5|15|45)000|EXPIRE \S+ (5|15|45)\b|'(5|15|45)s'\)|"expire":(5|15|45)000|START \+ (61|121)_/,
      /cut/,
    ],
    without: /\.register/,
    before: PRESENT,
    now: /./,
  },
  {
    issue: 'BP',
    corrects: 'a key got the expiry of a deleted one',
    what: 'expiry',
    needs: [SETS_EXPIRY, REMOVES],
    without: /\.register/,
    before: TIMED,
    now: /./,
  },
  {
    issue: 'BX',
    corrects:
      'a persist after a failover did nothing at a node that knew no expiry; it now wins over a concurrent one too',
    what: 'expiry',
    needs: [SETS_EXPIRY, /failOver/, /\.persist\(/],
    before: TIMED,
    now: NEVER,
  },
  {
    issue: 'BX',
    corrects: 'the same, where that time has passed',
    what: 'value',
    needs: [SETS_EXPIRY, /failOver/, /\.persist\(/],
    without: REMOVES,
    before: ABSENT,
    now: PRESENT,
  },
  {
    issue: 'BP',
    corrects: 'a key ended at the time of a deleted one',
    what: 'value',
    needs: [SETS_EXPIRY, REMOVES, /cut|failOver|kill/],
    before: ABSENT,
    now: PRESENT,
  },
  {
    issue: 'BP',
    corrects: 'the same, where a transaction gives a time to a key and deletes it, while another region creates it',
    what: 'value',
    needs: [/transaction.*ttl.*tx\.delete/, /^(?!await)/],
    before: ABSENT,
    now: PRESENT,
  },
  {
    issue: 'BP',
    corrects: 'a covered debit was refused behind another write',
    what: 'acceptance',
    needs: [/decrement/],
    before: /^INSUFFICIENT_RIGHTS$/,
    now: /^accepted$/,
  },
  {
    issue: 'BP',
    corrects: 'its price: a transaction that waits fetches rights, which a region lacks in a later network partition',
    what: 'refusal',
    needs: [/^(?!await).*decrement.*decrement/, /^await.*decrement.*decrement/, /cut/],
    before: /^accepted$/,
    now: /^INSUFFICIENT_RIGHTS$/,
  },
  {
    issue: 'BP',
    corrects: 'a deposit with an expiry overtook a debit that was not covered',
    what: 'refusal',
    needs: [UNAWAITED_DEBIT, DEPOSIT_WITH_EXPIRY],
    before: /^accepted$/,
    now: /^INSUFFICIENT_RIGHTS$/,
  },
  {
    issue: 'BP',
    corrects: 'the same, where the program does not get the refusal',
    what: 'value',
    needs: [UNAWAITED_DEBIT, DEPOSIT_WITH_EXPIRY, /cut/],
    before: /^bounded /,
    now: /^bounded /,
  },
  {
    issue: 'BP',
    corrects: 'the expiry of a debit replaced that of a later deposit',
    what: 'expiry',
    needs: [/^(?!await).*decrement.*(ttl|expireAt)/, DEPOSIT_WITH_EXPIRY],
    before: TIMED,
    now: TIMED,
  },
  {
    issue: 'BR',
    corrects: 'deleting a bounded counter erased the deposits of a member that was down',
    what: 'refusal',
    needs: [/delete|DEL|SET/],
    before: /^accepted$/,
    now: /^MEMBER_DOWN$/,
  },
  {
    issue: 'BR',
    corrects: 'the same, inside MULTI',
    what: 'refusal',
    needs: [/MULTI;.* DEL \w+\.bounded/],
    before: /^accepted$/,
    now: /^EXECABORT$/,
  },
  {
    issue: 'BR',
    corrects: 'the same, where the answer to the deletion is lost',
    what: 'value',
    needs: [/^(?!await).*(\.bounded', LIMITS\)\.delete|delete\('\w+\.bounded)/, /loseAnswers/, /cut|kill/],
    before: ABSENT,
    now: /^bounded /,
  },
  {
    issue: 'BR',
    corrects: 'the same, where the other value then covers fewer debits',
    what: 'refusal',
    needs: [/^(?!await).*\.bounded', LIMITS\)\.delete/, /loseAnswers/, /cut/, /kill/],
    before: /^accepted$/,
    now: /^INSUFFICIENT_RIGHTS$/,
  },
  {
    issue: 'BR',
    corrects: 'the same, where the refused transaction no longer asks for the rights of its debit',
    what: 'refusal',
    needs: [/\.bounded', LIMITS\)\.delete.*decrement/, /cut/, /heal/],
    before: /^accepted$/,
    now: /^INSUFFICIENT_RIGHTS$/,
  },
  {
    issue: 'BR',
    corrects: 'nothing: which rights two crashes freeze depends on the timing of unrelated writes, in both releases',
    what: 'refusal',
    needs: [/kill/, /restart/, /decrement/],
    steps: 2,
    before: /^accepted$/,
    now: /^INSUFFICIENT_RIGHTS$/,
  },
  {
    issue: 'BR',
    corrects: 'after a failover, a change of a key that the client had written was dropped',
    what: 'refusal',
    needs: [/update|expire|persist/],
    before: /^accepted$/,
    now: /^WRITES_MISSING$/,
  },
  {
    issue: 'BR',
    corrects: 'the equal fields of a set lost to an earlier write, or to a deletion',
    what: 'value',
    needs: [SETS_DOCUMENT, /cut|^(?!await)/],
    before: /^(map |absent$)/,
    now: /^map /,
  },
  {
    issue: 'BR',
    corrects: 'an update beside a deletion left a fragment',
    what: 'value',
    needs: [UPDATES_DOCUMENT, /delete|DEL|clear/],
    before: /^map /,
    now: /^(map |absent$)/,
  },
  {
    issue: 'BR',
    corrects: 'a written zero erased increments that its node had not seen',
    what: 'value',
    needs: [/SET \S+ (\w )?0\b/, INCREMENTS],
    before: /^(register|map) /,
    now: /^(register|map) /,
  },
  {
    issue: 'BR',
    corrects: 'a side effect of that: two concurrent zeros are listed as one value',
    what: 'value',
    needs: [/SET \S+ 0\b/],
    steps: 2,
    before: /^register \[ '0', \[ '0', '0' \] \]$/,
    now: /^register \[ '0', \[ '0' \] \]$/,
  },
  {
    issue: 'BS',
    corrects: 'a write was skipped although its id had come with another amount',
    what: 'refusal',
    needs: [SHARES_AN_ID],
    before: /^accepted$/,
    now: /^ID_REUSED$/,
  },
  ...(['value', 'expiry', 'refusal'] as const).map((what) => ({
    issue: 'BS',
    corrects: `writes with one id were told apart by their keys, and not by their operations (${what})`,
    what,
    needs: [SHARES_AN_ID],
    steps: 2,
    before: /./,
    now: /./,
  })),
  {
    issue: 'BS',
    corrects: 'a resent or redelivered write counted twice in a list, a stream or a sketch',
    what: 'value',
    needs: [/(list|stream|quantiles|top)\(|PUSH|XADD|lists\//, /loseAnswers|id: |MG\.ONCE|^(?!await).*durable/],
    before: /^(list|stream|quantiles|top) /,
    now: /^(list|stream|quantiles|top) |^absent$/,
  },
];
