/** The workloads. Each has its own clients and keys, and checks one promise. */
import { AMPLE_BYTES } from '../plan.js';
import type { World } from '../world.js';
import { billing } from './billing.js';
import { calls } from './calls/index.js';
import { credit } from './credit.js';
import { admissions } from './debits.js';
import { deletions } from './deletions.js';
import { embedded } from './embedded.js';
import { erasures } from './erasures.js';
import { everyType } from './every-type.js';
import { filler } from './filler.js';
import { deadAgents, gauges, visitors } from './gauges.js';
import { freshInvoices, invoices } from './invoices.js';
import { live } from './live.js';
import { lives } from './lives/index.js';
import { queues } from './queues.js';
import { renewals } from './renewals.js';
import { sellable } from './sellable.js';
import { service } from './service.js';
import { stock } from './stock.js';
import { totals } from './totals.js';
import { winners } from './winners.js';
import type { Workload } from './workload.js';

const WORKLOADS: Readonly<Record<string, Workload>> = {
  calls,
  lives,
  billing,
  embedded,
  everyType,
  totals,
  live,
  gauges,
  visitors,
  stock,
  sellable,
  queues,
  filler,
  service,
  renewals,
  admissions,
};

/** These run only if a plan names them, because they need its regions and faults. */
const AIMED: Readonly<Record<string, Workload>> = {
  credit,
  deadAgents,
  deletions,
  erasures,
  invoices,
  freshInvoices,
  winners,
};

export const WORKLOAD_NAMES = Object.keys({ ...WORKLOADS, ...AIMED });

/** Each seed omits some, which makes it cheaper and leaves nodes idle at other moments. */
export function chooseWorkloads(world: World): Workload[] {
  const { plan, random } = world;
  const percents: Record<string, number> = { calls: 80, lives: 50, service: 50, queues: world.hasQuorum ? 75 : 25 };
  const isChosen = (name: string): boolean =>
    name === 'filler' ? plan.roomBytes < AMPLE_BYTES : random.chance(percents[name] ?? 25);
  const chosen = Object.keys(WORKLOADS).filter(isChosen);
  const names = plan.workloads ?? (chosen.length > 0 ? chosen : ['calls']);
  world.say(`WORKLOADS ${names.join(' ')}`);
  return names.map((name) => {
    const all = { ...WORKLOADS, ...AIMED };
    if (name in all) return all[name] as Workload;
    throw new Error(`unknown workload ${name}; there are: ${WORKLOAD_NAMES.join(', ')}`);
  });
}
