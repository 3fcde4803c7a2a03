/** The calculations of boards that need no browser. */
import { expect, it } from 'vitest';
import { usableAddresses } from '../../src/console/board/member-addresses.js';
import { rolesIn } from '../../src/console/board/stored/field-roles.js';
import { figureText, shownValue, verdictOn } from '../../src/console/board/stored/figure-style.js';
import { edgesOf, localPeriod, startOfGroup } from '../../src/console/board/stored/time-axis.js';

const NOW = Date.parse('2026-03-29T12:00Z');

it('proposes the time that most calls have, and adds only durations and money', () => {
  const at = '2026-03-29 09:00:00';
  const calls = [0, 1, 2].map((i) => ({
    ...(i > 0 && { answer: at }),
    end: at,
    start: at,
    Time: '09:00:00',
    amaflags: 3,
    cnum: 100 + i,
    did: 2_484_363_600,
    billsec: i,
    billmsec: i,
    Ringing: '00:00:04',
    Cost: 0.5,
    disposition: i > 0 ? 'ANSWERED' : 'BUSY',
    queue: 600 + i,
  }));
  expect(rolesIn(calls)).toEqual({
    time: 'start',
    durations: ['Ringing', 'billsec'],
    money: [{ field: 'Cost' }],
    outcome: 'disposition',
    group: 'queue',
  });
  expect(
    rolesIn([0, 17e8, 17e8].map((dateTimeConnect) => ({ origIpAddr: 17e8, dateTimeConnect, dateTimeDisconnect: 17e8 })))
      .time,
  ).toBe('dateTimeDisconnect');
});

it.each([
  [NOW - 720_000, '12:00 min'],
  [NOW / 1000 - 5, '5 s'],
  ['2026-03-20T12:00Z', '9 days'],
  [NOW + 900, '0 s'],
  [NOW + 3_600_000, 'in 1:00:00 h'],
  [7, '7 is no time'],
  [null, '–'],
])('shows the age of %j as %s', (time, text) => {
  expect(figureText(shownValue(time, { unit: 'since' }, NOW), { unit: 'since' })).toBe(text);
});

it.each([
  [0.80004, { unit: 'percent', warn: { above: 80 } }, '80.004 % above 80 %'],
  [0.1 + 0.2, { warn: { above: 0.3 } }, '0.3 on target'],
  [120.2, { unit: 'seconds', alert: { above: 120 } }, '2:00.2 min above 2:00 min'],
  [20.46, { unit: 'seconds', alert: { above: 20.45 } }, '20.5 s above 20.45 s'],
  [59.7, { unit: 'seconds', alert: { above: 90 } }, '1:00 min on target'],
  [9.999, { unit: 'EUR', alert: { below: 10 } }, '€9.999 below €10.00'],
  [220_000, { unit: 'since', alert: { above: 216_000 } }, '61:06:40 h above 60:00:00 h'],
  [1234.567, { warn: { below: 5 } }, '1,234.57 on target'],
])('rounds %d so that it agrees with its verdict', (value, style, text) => {
  expect(`${figureText(value, style)} ${verdictOn(value, style, true).text}`).toBe(text);
});

it('an axis has the whole local day, and months of their own lengths', () => {
  expect(localPeriod({ today: 'Europe/Berlin' }, NOW)).toEqual({
    from: startOfGroup('2026-03-29'),
    to: startOfGroup('2026-03-30T00'),
  });
  const months = ['2026-01', '2026-02', '2026-03', '2026-04'].map(startOfGroup);
  expect([edgesOf([months[0], NOW], 'month'), edgesOf([0, NOW], 'hour')]).toEqual([months, undefined]);
});

it("a token goes neither to the browser's machine nor from an encrypted page into the clear", () => {
  const members = ['https://127.0.0.1:7400', 'http://b.example', 'https://c.example'];
  expect(usableAddresses(members, new URL('https://a.example'))).toEqual(['https://c.example']);
  expect(usableAddresses(members, new URL('http://localhost'))).toEqual(members);
});
