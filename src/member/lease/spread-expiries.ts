import { type Lease, refreshSeconds } from './lease.js';

/**
 * Spreads the expiry times of leases after an election. The new leader refreshes all leases, so
 * many may expire at the same time. This function delays some leases, so that revoking the leases
 * that expire in any one second needs at most three quarters of the revoke rate. The last quarter
 * is left for other leases.
 *
 * @param leases all leases, already refreshed
 * @param now monotonic ms
 * @param revokeRate revocations per second that the server can carry out
 * @param extendMillis time that each lease gets in addition to its remaining TTL
 */
export function spreadExpiries(
  leases: Iterable<Lease>,
  now: number,
  revokeRate: number,
  extendMillis: number,
): void {
  const byExpiry = [...leases].sort((a, b) => a.expiryMillis - b.expiryMillis);
  const first = byExpiry[0];
  if (first === undefined || byExpiry.length < revokeRate) return;
  const perSecond = Math.floor((3 * revokeRate) / 4);
  let windowBase = first.expiryMillis - now;
  let windowEnd = windowBase + 1000;
  let inWindow = 0;
  for (const lease of byExpiry) {
    const remaining = lease.expiryMillis - now;
    if (remaining > windowEnd) {
      windowBase = remaining;
      windowEnd = windowBase + 1000;
      inWindow = 1;
      continue;
    }
    inWindow++;
    if (inWindow <= perSecond) continue;
    const delay = 1000 * (inWindow / perSecond) - (remaining - windowBase);
    windowEnd = windowBase + delay;
    lease.expiryMillis = now + refreshSeconds(lease) * 1000 + delay + extendMillis;
  }
}
