// Prepaid billing from a queue, in cents. docs/build/billing.md explains each function.

const balanceOf = (db, account) => db.bounded(`balance/{${account}}`, { min: 0, durableOnly: true });
const unbilledOf = (db, account) => db.counter(`unbilled/{${account}}`);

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

export async function writeInvoice(db, invoices, account, period) {
  const id = `${account}/${period}`;
  const unbilled = unbilledOf(db, account);
  if (!(await invoices.has(id))) {
    await db.fresh();
    await invoices.set(id, { cents: await unbilled.value(), settled: false });
  }
  const { cents, settled } = await invoices.get(id);
  if (!settled) {
    await unbilled.decrement(cents, { id, durable: 1 });
    await invoices.set(id, { cents, settled: true });
  }
  return cents;
}
