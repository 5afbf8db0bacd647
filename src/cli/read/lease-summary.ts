import { keyBytes } from '../../base/bytes.js';
import { counted, many } from '../../base/counted.js';
import { shownKey, shownText } from '../../base/shown-key.js';
import {
  type LeaseGroup,
  type LeaseSummary,
  ttlText,
} from '../../tools/read/leases/lease-groups.js';
import { columns } from '../output/columns.js';

/* What `lease list --summary` prints. */

const MAX_ROWS = 30;

export function summaryText(summary: LeaseSummary): string {
  const { leases, withoutKeys, sampled, groups } = summary;
  if (leases === 0) return 'There are no leases.\n';
  const unused = `${many(withoutKeys, 'of them has', 'of them have')} no key.`;
  const exact = withoutKeys === 0 ? 'none is without a key.' : unused;
  const share =
    sampled === undefined
      ? exact
      : `about ${unused} The numbers are estimated from a random sample of ${grouped(sampled)}.`;
  const hasGrantors = groups.some(({ grantor }) => grantor);
  const row = (cells: string[]): string[] => cells.filter((_, at) => hasGrantors || at !== 3);
  const table = columns(
    [
      ['LEASES', 'TTL', 'KEYS', 'GRANTED BY', 'PREFIX'],
      ...groups.slice(0, MAX_ROWS).map((group) => cellsOf(group, sampled === undefined ? '' : '~')),
    ].map(row),
    { rightAligned: 3 },
  );
  const hidden = groups.length - MAX_ROWS;
  const more =
    hidden > 0 ? `… and ${counted(hidden, 'smaller group')}, which -w json shows.\n` : '';
  return `${many(leases, 'lease')}; ${share}\n${table.replace(/^(?=.)/gm, '  ')}${more}`;
}

/** Says why no row names who granted its leases. */
export function grantorsNotice({ groups }: LeaseSummary): string {
  if (groups.length === 0 || groups.some(({ grantor }) => grantor)) return '';
  return groups.some(({ grantor }) => grantor === '')
    ? 'The WAL names nobody, because these leases were granted without a login.\n'
    : "Who granted them is recorded only in a member's WAL (--from DATA_DIR), and in an etcdkit member's --audit-log.\n";
}

export function summaryJson({ leases, withoutKeys, sampled, groups }: LeaseSummary): string {
  const rows = groups.map(({ leases, keys, ttl, grantor, prefix }) => ({
    leases,
    keys,
    min_ttl: ttl?.min ?? null,
    max_ttl: ttl?.max ?? null,
    granted_by: grantor ?? null,
    prefix: prefix === '' ? '' : shownKey(keyBytes(prefix)),
  }));
  return `${JSON.stringify({ leases, without_keys: withoutKeys, sampled: sampled ?? null, groups: rows })}\n`;
}

function cellsOf({ leases, keys, ttl, grantor, prefix }: LeaseGroup, mark: string): string[] {
  const who = grantor === undefined ? '(unknown)' : shownText(grantor) || '(no login)';
  const where = keys === 0 ? '' : prefix === '' ? '(none)' : shownKey(keyBytes(prefix));
  return [
    mark + grouped(leases),
    ttlText(ttl),
    keys === 0 ? '0' : mark + grouped(keys),
    who,
    where,
  ];
}

function grouped(count: number): string {
  return count.toLocaleString('en-US');
}
