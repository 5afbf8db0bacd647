import { COMPACTION } from './areas/compaction.js';
import { GATEWAY } from './areas/gateway.js';
import { KEYS } from './areas/keys.js';
import { LEASES } from './areas/leases.js';
import { LOCKS } from './areas/locks.js';
import { MAINTENANCE } from './areas/maintenance.js';
import { RANGES } from './areas/ranges.js';
import { TRANSACTIONS } from './areas/transactions.js';
import { USERS } from './areas/users.js';
import { WATCHES } from './areas/watches.js';
import type { Area } from './check.js';

/** All checks, in the order of the report. */
export const AREAS: readonly Area[] = [
  KEYS,
  RANGES,
  TRANSACTIONS,
  COMPACTION,
  WATCHES,
  LEASES,
  LOCKS,
  MAINTENANCE,
  USERS,
  GATEWAY,
];
