import type { RangeBounds } from '../../base/range-bounds.js';
import type { AddressSet } from '../../protocol/net/address-set.js';

/** Who shares one allowance: all whom the rule matches, or those who have this in common. */
export const SHARERS = ['rule', 'user', 'certificate', 'address', 'connection'] as const;

/** One rule of the limits file. An undefined condition matches all; an absent limit is infinite. */
export interface RuleSettings {
  readonly name: string;
  /** Equal for rules that were written with the same values. */
  readonly fingerprint: string;
  readonly users: ReadonlySet<string> | undefined;
  readonly certificates: ReadonlySet<string> | undefined;
  readonly addresses: AddressSet | undefined;
  /** Paths of methods. */
  readonly methods: ReadonlySet<string> | undefined;
  readonly prefixes: readonly RangeBounds[] | undefined;
  readonly per: (typeof SHARERS)[number];
  readonly requestsPerSecond: number;
  readonly bytesPerSecond: number;
  readonly concurrentRequests: number;
  readonly connections: number;
  readonly watchers: number;
  readonly rangeKeys: number;
  readonly maxWaitMillis: number;
  /** Whether the rule only counts what it would refuse. */
  readonly onlyCounts: boolean;
}
