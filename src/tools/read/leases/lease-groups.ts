import type { KeyText } from '../../../base/bytes.js';
import { groupedBy } from '../../../base/maps.js';
import { lengthText, SECOND } from '../../../base/period.js';
import { subdirectoryOf } from '../list-level.js';
import { type LeaseSurvey, type SurveyedLease, sharedDirectory } from './lease-survey.js';

/*
 * Sums up leases so that those of one program share a row: by who granted them, by having no key,
 * one or several, by their TTL, and by the prefix of their keys. A program that gives each lease a
 * TTL or a directory of its own still gets one row.
 */

/** If there are more TTLs, only those that stand out get a row of their own. */
const MAX_PLAIN_TTLS = 8;
/** A part stands out if it has this share of its whole. */
const NOTABLE_SHARE = 0.1;

export interface LeaseGroup {
  readonly leases: number;
  readonly keys: number;
  /** The shortest and the longest granted TTL, in seconds. Undefined if they are not known. */
  readonly ttl: { readonly min: number; readonly max: number } | undefined;
  /** See {@link SurveyedLease.grantor}. */
  readonly grantor: string | undefined;
  /** The deepest directory that has all the keys. */
  readonly prefix: KeyText;
}

export interface LeaseSummary {
  readonly leases: number;
  readonly withoutKeys: number;
  /** The size of the sample, if all other numbers are estimates. */
  readonly sampled: number | undefined;
  /** The largest first. */
  readonly groups: readonly LeaseGroup[];
}

type Leases = readonly SurveyedLease[];

export function summaryOf({ leases, weight }: LeaseSurvey): LeaseSummary {
  const scaled = (count: number): number => Math.round(count * weight);
  const groups = partsBy(leases, ({ grantor }) => grantor)
    .flatMap((part) => partsBy(part, ({ keys }) => Math.min(keys, 2)))
    .flatMap(byTtl)
    .flatMap(byDirectory)
    .map(groupOf)
    .sort((a, b) => b.leases - a.leases || b.keys - a.keys || (a.prefix < b.prefix ? -1 : 1))
    .map((group) => ({ ...group, leases: scaled(group.leases), keys: scaled(group.keys) }));
  return {
    leases: scaled(leases.length),
    withoutKeys: scaled(leases.filter(({ keys }) => keys === 0).length),
    sampled: weight > 1 ? leases.length : undefined,
    groups,
  };
}

function partsBy(leases: Leases, traitOf: (lease: SurveyedLease) => unknown): Leases[] {
  return [...groupedBy(leases, traitOf).values()];
}

function byTtl(leases: Leases): Leases[] {
  return partsBy(leases, ({ ttlSeconds }) => ttlSeconds === null).flatMap((known) => {
    const parts = partsBy(known, ({ ttlSeconds }) => ttlSeconds);
    return parts.length <= MAX_PLAIN_TTLS ? parts : keepingNotable(parts, (part) => [part]);
  });
}

function byDirectory(leases: Leases): Leases[] {
  const parent = directoryOfAll(leases);
  const parts = partsBy(leases, ({ directory }) => subdirectoryOf(directory, parent, '/'));
  return parts.length === 1 ? parts : keepingNotable(parts, byDirectory);
}

/** Divides the parts that stand out further, and joins the others. */
function keepingNotable(parts: readonly Leases[], divide: (part: Leases) => Leases[]): Leases[] {
  const least = Math.max(2, NOTABLE_SHARE * parts.reduce((sum, { length }) => sum + length, 0));
  const rest = parts.filter(({ length }) => length < least).flat();
  const notable = parts.filter(({ length }) => length >= least).flatMap(divide);
  return rest.length === 0 ? notable : [...notable, rest];
}

function directoryOfAll(leases: Leases): KeyText {
  return leases.map(({ directory }) => directory).reduce(sharedDirectory);
}

function groupOf(leases: Leases): LeaseGroup {
  const ttls = leases.flatMap(({ ttlSeconds }) => ttlSeconds ?? []).sort((a, b) => a - b);
  const [min, max] = [ttls[0], ttls.at(-1)];
  return {
    leases: leases.length,
    keys: leases.reduce((sum, { keys }) => sum + keys, 0),
    ttl: min === undefined || max === undefined ? undefined : { min, max },
    grantor: leases[0]?.grantor,
    prefix: directoryOfAll(leases),
  };
}

export function ttlText(ttl: LeaseGroup['ttl']): string {
  if (ttl === undefined) return 'unknown';
  return [...new Set([ttl.min, ttl.max])]
    .map((seconds) => lengthText(seconds * SECOND))
    .join(' to ');
}
