import { nodeClock } from '../../src/base/platform/time/node-clock.js';
import { ClientAccount } from '../../src/protocol/grpc/clients/client-account.js';
import { MemoryBudget } from '../../src/protocol/grpc/clients/memory-budget.js';

/** Returns two clients that share `capacity` bytes of memory. Neither is ever cut off. */
export function accountsOf(capacity = Number.POSITIVE_INFINITY): [ClientAccount, ClientAccount] {
  const budget = new MemoryBudget<ClientAccount>(nodeClock, capacity, () => {});
  const link = { address: '127.0.0.1:1', movedBytes: () => 0, destroy: () => {} };
  return [new ClientAccount(1, link, budget), new ClientAccount(2, link, budget)];
}
