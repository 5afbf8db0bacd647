/**
 * The doctor's rules for a database that is full or filling up. Three things take space, and each
 * has its own remedy: old revisions need a compaction, free pages a defragmentation, and current
 * keys must be deleted or get a larger quota. A server does not report the size of its old
 * revisions, so that is estimated.
 */

import { counted } from '../../../base/counted.js';
import { formatGoMillis, humanizeBytes } from '../../../base/go-format.js';
import { HOUR } from '../../../base/period.js';
import { clusterCommand } from '../advice.js';
import type { CurrentKeys, Facts, ServerFacts } from '../facts.js';
import { answering, serverName } from '../member-state.js';
import { total } from '../series/metrics.js';
import type { Rule, Step } from '../verdict.js';
import { historySource, historyTexts, seenHistoryBytes } from './history-source.js';
import { historySteps, hotKeyTexts } from './hot-keys.js';

/** The quota to assume if a server has no quota or does not report it. */
const UNKNOWN_QUOTA = Number.POSITIVE_INFINITY;
/**
 * Wasted space is reported once it reaches this fraction of the quota. Space counts as wasted if a
 * compaction or a defragmentation would free it. Below this fraction, the database has enough room.
 */
const WASTED_SHARE = 0.25;
/** The quota is reported as nearly used up once this fraction of it is in use. */
export const FULL_SHARE = 0.85;
/** If all databases are below this fraction of the quota, an alarm NOSPACE is a leftover. */
const ROOMY_SHARE = 0.75;
/**
 * An upper bound for the space that a key takes: its name and value, plus `ROW_BYTES` for the rest
 * of its row, times `PAGE_FACTOR` because the pages of the database may be half empty.
 */
const ROW_BYTES = 64;
const PAGE_FACTOR = 2;
/** Up to this number of keys, the doctor can usually read them all. */
const FEW_KEYS = 4096;
/** etcd's periodic compaction runs at least once an hour, whatever its retention. */
const RECENT_COMPACTION_MILLIS = 2 * HOUR;

const SHORTER_HISTORY: Step = {
  text: "If the writes are intended, keep less history (--auto-compaction-retention, or the API server's --etcd-compaction-interval), or raise --quota-backend-bytes",
  optional: true,
};

const REGULAR_COMPACTION: Step = {
  text: 'To compact regularly, start the members with --auto-compaction-mode=periodic --auto-compaction-retention=1h. Under Kubernetes, the API server compacts: see its --etcd-compaction-interval',
  optional: true,
};

/** What takes the space in one member's database. */
interface Space {
  readonly server: ServerFacts;
  readonly quotaBytes: number;
  readonly fileBytes: number;
  /** Space used by superseded and deleted values, estimated. */
  readonly historyBytes: number;
  /** Number of revisions since the last compaction. */
  readonly revisions: number;
  readonly wasCompacted: boolean;
  readonly keys: number;
  /** Total size of the free pages in the file. */
  readonly freeBytes: number;
}

export function spaces(facts: Facts): readonly Space[] {
  return answering(facts).map((server) => {
    const { databaseBytes = 0, usedBytes = 0 } = server.status ?? {};
    const metric = (name: string) => total(server.metrics?.last ?? {}, name) ?? 0;
    const current = metric('etcd_debugging_mvcc_current_revision');
    const compacted = Math.max(metric('etcd_debugging_mvcc_compact_revision'), 0);
    const keys = metric('etcd_debugging_mvcc_keys_total');
    // Negative if the server has no quota.
    const quota = metric('etcd_server_quota_backend_bytes') || (server.status?.quotaBytes ?? 0);
    const revisions = Math.max(current - compacted, 0);
    return {
      server,
      quotaBytes: quota > 0 ? quota : UNKNOWN_QUOTA,
      fileBytes: databaseBytes,
      revisions,
      wasCompacted: compacted > 0,
      keys,
      historyBytes: historyBytesOf({ usedBytes, revisions, keys }, facts),
      freeBytes: databaseBytes - usedBytes,
    };
  });
}

/**
 * Estimates the bytes that old revisions take. The first estimate assumes that all revisions are
 * equally large, unless the samples have shown more than that. If the size of the current keys is known, it gives two bounds for that estimate:
 * - The history takes at most the used space minus the size of the current keys.
 * - If all current keys were read, it takes at least the used space minus the most that those keys
 *   can occupy (see `ROW_BYTES` and `PAGE_FACTOR`).
 */
function historyBytesOf(
  { usedBytes, revisions, keys }: Readonly<Record<'usedBytes' | 'revisions' | 'keys', number>>,
  facts: Facts,
): number {
  const current = facts.currentKeys;
  // Subtract the number of keys, because a compaction keeps one revision of each key.
  const old = Math.max(revisions - keys, 0);
  const byNumber = (usedBytes * old) / Math.max(old + keys, 1);
  if (revisions === 0) return byNumber;
  const estimate = Math.min(Math.max(byNumber, seenHistoryBytes(facts)), usedBytes);
  if (current === undefined) return estimate;
  const most = Math.max(usedBytes - current.bytes, 0);
  const isMeasured = current.sampledKeys === current.keys;
  const least = isMeasured ? usedBytes - PAGE_FACTOR * (current.bytes + ROW_BYTES * keys) : 0;
  return Math.min(Math.max(estimate, least), most);
}

/**
 * Whether a database may be filled by a few large old revisions, which an estimate from the number
 * of revisions would miss. The doctor then measures the current keys.
 */
export function mayHideHistory(facts: Facts): boolean {
  return spaces(facts).some(({ fileBytes, freeBytes, quotaBytes, revisions, keys }) => {
    return revisions > 0 && keys <= FEW_KEYS && fileBytes - freeBytes > WASTED_SHARE * quotaBytes;
  });
}

function hasLargeHistory({ historyBytes, quotaBytes }: Space): boolean {
  return historyBytes > WASTED_SHARE * quotaBytes;
}

function isFragmented({ freeBytes, quotaBytes }: Space): boolean {
  return freeBytes > WASTED_SHARE * quotaBytes;
}

/** Reports a database that has reached its quota, which makes the cluster refuse writes. */
export const fullDatabase: Rule = (facts) => {
  const alarms = answering(facts).flatMap(({ status }) => status?.alarms ?? []);
  const hasAlarm = alarms.some(({ kind }) => kind === 'NOSPACE');
  const all = spaces(facts);
  const full = all.filter(({ fileBytes, quotaBytes }) => hasAlarm || fileBytes >= quotaBytes);
  if (full.length === 0) return [];
  const disarm = {
    text: 'Accept writes again',
    command: clusterCommand(facts, ['alarm', 'disarm']),
  };
  const isBelow = (share: number, bytes: (space: Space) => number) =>
    all.every(
      (space) => space.quotaBytes !== UNKNOWN_QUOTA && bytes(space) < share * space.quotaBytes,
    );
  if (isBelow(ROOMY_SHARE, ({ fileBytes }) => fileBytes)) {
    const title =
      'The NOSPACE alarm is still active, so the cluster refuses writes, although the database has room';
    const evidence = [
      ...all.map((space) => sizeText(facts, space)),
      'an alarm stays until it is disarmed',
    ];
    return [{ id: 'alarm-stale', title, evidence, next: [disarm] }];
  }
  const defragment = {
    text: 'Defragment, so that free pages no longer count against the quota. This keeps the history',
    command: clusterCommand(facts, ['maintain', 'defrag', '--yes']),
  };
  const isMostlyFree = isBelow(1 / 2, ({ fileBytes, freeBytes }) => fileBytes - freeBytes);
  const old = full.find(hasLargeHistory);
  // Large current keys are no cause if they would leave most of the database free.
  const isMostlyOld = old !== undefined && old.historyBytes > (old.fileBytes - old.freeBytes) / 2;
  return [
    {
      id: 'quota-full',
      title: 'The database is full, so the cluster refuses writes',
      evidence: [
        ...full.map((space) => sizeText(facts, space)),
        ...(hasAlarm ? ['the NOSPACE alarm is active'] : []),
        ...full.slice(0, 1).flatMap((space) => wasteTexts(facts, space)),
        ...(old ? historyTexts(facts) : []),
        ...hotKeyTexts(facts),
        ...(isMostlyOld ? [] : rangeTexts(facts)),
      ],
      next: isMostlyFree
        ? [defragment, disarm]
        : [recovery(facts), ...(old ? historyRemedies(facts, old) : makeRoom(facts))],
    },
  ];
};

/** Reports that old revisions fill the database, with or without compactions. */
export const largeHistory: Rule = (facts) => {
  const old = spaces(facts).filter(hasLargeHistory);
  const [first] = old;
  if (first === undefined || fullDatabase(facts).length > 0) return [];
  const evidence = [
    ...old.map((space) => sizeText(facts, space)),
    ...wasteTexts(facts, first),
    ...historyTexts(facts),
    ...hotKeyTexts(facts),
  ];
  if (isCompacting(facts)) {
    const { subject = 'Writes', isExtrapolated } = historySource(facts, first) ?? {};
    const title = `${subject} fill the database between compactions${isExtrapolated ? ' (likely cause)' : ''}`;
    return [{ id: 'write-churn', title, evidence, next: historyRemedies(facts, first) }];
  }
  // The time of the last compaction is lost in a restart, so only this proves that there was none.
  const title = old.some(({ wasCompacted }) => wasCompacted)
    ? 'Old revisions fill the database, and no recent compaction is known'
    : 'The history is not being compacted, and fills the database';
  return [
    {
      id: 'not-compacted',
      title,
      evidence,
      next: [recovery(facts), ...historyRemedies(facts, first)],
    },
  ];
};

/** The time since the last compaction; undefined if no member has had one since its start. */
function millisSinceCompaction(facts: Facts): number | undefined {
  const seconds = answering(facts).map(
    ({ metrics }) => total(metrics?.last ?? {}, 'etcd_debugging_mvcc_db_compaction_last') ?? 0,
  );
  const latest = Math.max(0, ...seconds);
  return latest === 0 ? undefined : Math.max(0, facts.atMillis - 1000 * latest);
}

function isCompacting(facts: Facts): boolean {
  return (millisSinceCompaction(facts) ?? Infinity) < RECENT_COMPACTION_MILLIS;
}

/** Returns the steps that keep old revisions from filling the database again. */
function historyRemedies(facts: Facts, space: Space): readonly Step[] {
  const { key, written } = historySource(facts, space) ?? {};
  const compaction = isCompacting(facts) ? SHORTER_HISTORY : REGULAR_COMPACTION;
  const target = key ?? written;
  if (target === undefined)
    return [usageStep(facts, 'See which prefixes have the old revisions'), compaction];
  const writer = key?.writers.join(' and ') || 'the client';
  const text = key
    ? `Each write stores the whole value again. If these writes are not intended, stop ${writer} from rewriting ${key.key ?? 'that key'}`
    : `A value takes space until the next compaction, even if it was replaced or deleted. If the writes below ${written?.prefix ?? 'that prefix'} are not intended, stop their client`;
  return [{ text, optional: true }, ...historySteps(facts, target), compaction];
}

/** Reports space that a compaction has freed but no defragmentation has reclaimed. */
export const fragmentation: Rule = (facts) => {
  const free = spaces(facts).filter(isFragmented);
  const isCovered = fullDatabase(facts).length > 0 || largeHistory(facts).length > 0;
  if (free.length === 0 || isCovered) return [];
  return [
    {
      id: 'fragmented',
      title: 'Much of the database file is free space',
      evidence: free.map((space) => {
        return `${sizeText(facts, space)}, of which ${humanizeBytes(space.freeBytes)} are free`;
      }),
      next: [
        {
          text: 'Defragment to reclaim it, both on disk and in the quota. Without --yes, this only prints the plan',
          command: clusterCommand(facts, ['maintain', 'defrag', '--yes']),
        },
      ],
    },
  ];
};

/** Reports that the current keys have nearly used up the quota. */
export const nearlyFull: Rule = (facts) => {
  const near = spaces(facts).filter((space) => {
    const { fileBytes, quotaBytes } = space;
    if (isFragmented(space) || hasLargeHistory(space)) return false;
    return fileBytes > FULL_SHARE * quotaBytes && fileBytes < quotaBytes;
  });
  if (near.length === 0) return [];
  return [
    {
      id: 'quota-near',
      title: 'The database is nearly full',
      evidence: [...near.map((space) => sizeText(facts, space)), ...rangeTexts(facts)],
      next: makeRoom(facts),
    },
  ];
};

function recovery(facts: Facts): Step {
  return {
    text: 'Free the space: compact, defragment, and accept writes again. Without --yes, this only prints the plan',
    command: clusterCommand(facts, ['maintain', 'recover-space', '--yes']),
  };
}

function makeRoom(facts: Facts): readonly Step[] {
  const text =
    'If current keys need the space, see which, and delete some or start the members with a larger --quota-backend-bytes';
  return [usageStep(facts, text)];
}

function usageStep(facts: Facts, text: string): Step {
  const command = clusterCommand(facts, ['data', 'du'], answering(facts).slice(0, 1));
  return { text, command, optional: true };
}

function sizeText(facts: Facts, { server, fileBytes, quotaBytes }: Space): string {
  const size = `${serverName(facts, server)}: ${humanizeBytes(fileBytes)}`;
  if (quotaBytes === UNKNOWN_QUOTA) return size;
  return `${size} of ${humanizeBytes(quotaBytes)} (--quota-backend-bytes)`;
}

function wasteTexts(facts: Facts, space: Space): string[] {
  const { currentKeys } = facts;
  const ageMillis = millisSinceCompaction(facts);
  const { historyBytes, revisions, keys, freeBytes } = space;
  const history = [
    `${revisions} revisions are not compacted, and there ${keys === 1 ? 'is' : 'are'} ${currentKeys === undefined ? counted(keys, 'key') : contentText(currentKeys)}`,
    `an estimated ${humanizeBytes(historyBytes)} are old revisions of keys`,
    ...(ageMillis === undefined
      ? []
      : [`the last compaction was ${formatGoMillis(1000 * Math.round(ageMillis / 1000))} ago`]),
  ];
  return [
    ...(hasLargeHistory(space) ? history : []),
    ...(isFragmented(space) ? [`${humanizeBytes(freeBytes)} are free pages`] : []),
  ];
}

/** Describes the largest ranges, if they were collected. */
export function rangeTexts({ ranges = [] }: Facts): readonly string[] {
  return ranges
    .slice(0, 3)
    .map((range) => `${range.prefix ?? 'a prefix'} has ${contentText(range)}`);
}

function contentText({ keys, bytes, sampledKeys = keys }: CurrentKeys): string {
  const basis = sampledKeys < keys ? `, estimated from the first ${sampledKeys}` : '';
  return `${counted(keys, 'key')} with about ${humanizeBytes(bytes)}${basis}`;
}
