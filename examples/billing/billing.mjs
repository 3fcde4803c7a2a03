// Postpaid and prepaid billing from a queue, in cents. docs/build/billing.md explains each function.

const unbilledOf = (db, account) => db.counter(`unbilled/{${account}}`);

export function record(db, { id, account, cents }) {
  return unbilledOf(db, account).increment(cents, { id, scope: 'charge', durable: 1 });
}

export async function writeInvoice(db, invoices, account, period) {
  const { mark, periods } = (await invoices.get(account)) ?? { mark: 0, periods: {} };
  if (Object.hasOwn(periods, period)) return periods[period];
  const cents = Math.max(0, (await unbilledOf(db, account).settledValue()) - mark);
  await invoices.set(account, { mark: mark + cents, periods: { ...periods, [period]: cents } });
  return cents;
}

const balanceOf = (db, account) => db.bounded(`balance/{${account}}`, { min: 0, durableOnly: true });

export function topUp(db, { id, account, cents }) {
  return balanceOf(db, account).increment(cents, { id, scope: 'top-up', durable: 1 });
}

export async function consume(db, message) {
  const { id, account, cents } = message.call;
  const charge = (tx) => {
    balanceOf(tx, account).decrement(cents);
    unbilledOf(tx, account).increment(cents);
  };
  try {
    if (cents !== 0) await db.transaction(charge, { id, scope: 'charge', durable: 1, failFast: true });
  } catch (error) {
    return error.exhausted ? message.park() : message.retry(error);
  }
  return message.ack();
}
