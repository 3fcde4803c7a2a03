/** Totals of the amounts, durations and dates that files have. */
import { expect, it } from 'vitest';
import { store } from '../../a-store.js';

/** A plain read, after a check that a subscriber gets the same. */
function totalOf(values, options) {
  const calls = store().collection('calls');
  for (const [i, x] of values.entries()) calls.set(`${i}`, x === undefined ? { i } : { i, x });
  const totals = calls.totals({}, options);
  const result = totals.value();
  totals.subscribe((live) => expect(live).toEqual(result));
  return result;
}

it.each([
  [['$1,250.00', 'US$3', '(4.50)', '($1)', '-$2', '$-.5', ' $ -   ', 5], 1250],
  [['1.250,00 €', '1.250 €', 'EUR 1\u202f000,5', '−0,50€', '7,- €'], 3507],
  [['$1,250', '＄３'], 1253],
  [['Rs. 1,23,456.50', '5-'], 123_451.5],
  [["CHF 1'250.05", '+1'], 1251.05],
  [['1.250', '1e3', '007'], 1008.25],
  [['2:23', '00:02:23', '26:00:00.5'], 93_886.5],
  [['1h 5m', '45 sec', 'PT2M23S', '1 day, 0:00:01', '0 days 00:00:02', '1.00:00:00', '250ms'], 176_891.25],
  [[1, null, '', undefined], 1],
])('adds %j', (values, sum) => {
  expect(totalOf(values, { sum: 'x' })).toEqual({ count: values.length, sum, top: [] });
});

it('says what it could not read', () => {
  const others = ['free', '12%', '5M', 'SIP 200', '192.168.100.200', '1,2,3', '555-0143', '2026-03-29', true, [1]];
  expect(totalOf([2, ...others], { sum: 'x' })).toMatchObject({
    sum: 2,
    skipped: others.length,
    reasons: [expect.stringContaining('"x" has 10 values')],
  });
  for (const options of [
    { sum: 'y' },
    { by: 'y:day' },
    { time: 'y', span: '1h' },
    { values: { level: { share: { y: 1 } } } },
  ])
    expect(totalOf([1, 2], options)).toMatchObject({ skipped: 2, reasons: [expect.stringContaining('for "y"')] });
  expect(totalOf(['2026-02-30', '0000-00-00 00:00:00', 20_261_329_143_000, 46_110], { by: 'x:day' }).skipped).toBe(4);
  expect(() => totalOf(['2026-03-29'], { by: 'x:fortnight' })).toThrow('unknown unit');
});

it.each([
  [['$1', '2 €', 'EUR 3'], { onlyCurrency: '€' }, 5],
  [['1,250 €'], { decimal: 'comma' }, 1.25],
  [['1.250', '2,50 €'], { decimal: 'comma' }, 1252.5],
  [['2:23'], { durations: 'h:mm' }, 8580],
])('refuses %j without %j', (values, options, sum) => {
  expect(() => totalOf(values, { sum: 'x' })).toThrow(`the option ${Object.keys(options)[0]}`);
  expect(totalOf(values, { sum: 'x', ...options }).sum).toBe(sum);
});

it.each([
  20_260_329_143_000,
  '202603291430',
  '20260329T123000Z',
  '3/29/2026 2:30 PM',
  '3/29/26, 2:30:59\u202fpm',
  '29/03/2026 14:30',
  '29.03.2026 14:44',
  '2026/3/29 14:30',
  '29-Mar-26 14:30',
  'Sunday, March 29th, 2026 at 2:30 p.m.',
  'Sun, 29 Mar 2026 12:30:00 +0000',
  '29 Mar 2026 08:30 EDT',
  'Sun Mar 29 2026 13:30:00 GMT+0100 (British Summer Time)',
  'Sun Mar 29 12:30:00 UTC 2026',
  '29/Mar/2026:05:30:00 -0700',
  '2026-03-29T18:00:00.123456+05:30',
  '2026-03-29 12:30:00 +0000 UTC',
])('reads the time %j', (time) => {
  expect(totalOf([time], { by: 'x:15m', timeZone: 'Europe/Berlin' }).top).toEqual([
    { key: '2026-03-29T14:30', value: 1 },
  ]);
});

it('takes the order of dates from their column, or from an option', () => {
  const months = (values, dates) => totalOf(values, { by: 'x:month', dates }).top.map(({ key }) => key);
  expect([months(['03/04/2026', '25/04/2026']), months(['03/04/2026', '03/25/2026'])]).toEqual([
    ['2026-04'],
    ['2026-03'],
  ]);
  for (const values of [['03/04/2026'], ['26-03-29'], ['03/04/2026', '25/04/2026', '04/25/2026']])
    expect(() => months(values)).toThrow('the option dates');
  expect([months(['03/04/2026'], 'mdy'), months([46_110.6], 'serial'), months([990_131], 'ymd')].flat()).toEqual([
    '2026-03',
    '2026-03',
    '1999-01',
  ]);
});

it('compares durations in a share', () => {
  expect(totalOf(['00:00:20', '00:00:21'], { values: { level: { share: { x: { lte: 20 } } } } }).values).toEqual({
    level: 0.5,
  });
});

it('a period or a condition hides no value that contradicts the form of a text', () => {
  expect(() => totalOf(['03/29/2023', '25/03/2023', '03/04/2023'], { time: 'x', today: 'UTC' })).toThrow(
    /as mdy and as dmy/,
  );
  const prices = store().collection('prices');
  prices.set('1', { shop: 'a', price: '1.250' });
  prices.set('2', { shop: 'b', price: '2,50' });
  expect(() => prices.totals({ where: { shop: 'a' } }, { sum: 'price' }).value()).toThrow(/option decimal/);
});

it('a live total forgets the form of documents that are gone', () => {
  const calls = store().collection('calls');
  calls.set('1', { at: '03/04/2026' });
  calls.set('2', { at: '03/29/2026' });
  const totals = calls.totals({}, { by: 'at:month' });
  totals.subscribe(() => undefined);
  expect(totals.value().top).toHaveLength(1);
  calls.set('2', { at: '25/03/2026' });
  expect(totals.value().top).toHaveLength(2);
});

it('takes a lone m for minutes only in a field of durations', () => {
  expect(totalOf([900_000, '2.5m'], { sum: 'x' })).toMatchObject({ sum: 900_000, skipped: 1 });
  expect(totalOf(['5m'], { sum: 'x', durations: 'm:ss' }).sum).toBe(300);
});

it('a share compares a text with a single number too', () => {
  const shareOf = (x) => totalOf(['00:00:00', '00:00:09'], { values: { level: { share: { x } } } });
  expect(shareOf(0)).toEqual(shareOf({ lte: 0 }));
});
