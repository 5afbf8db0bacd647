import { humanizeBytes } from '../../base/go-format.js';
import { answering, clusterCommand, commandLine, serverName } from '../advice.js';
import type { Facts, ServerFacts } from '../facts.js';
import { total } from '../metrics.js';
import type { Rule, Step } from '../verdict.js';

/** The quota to assume if a server has no quota or does not report it. */
const UNKNOWN_QUOTA = Number.POSITIVE_INFINITY;
/**
 * Wasted space is reported once it reaches this fraction of the quota. Space counts as wasted if a
 * compaction or a defragmentation would free it. Below this fraction, the database has enough room.
 */
const WASTED_SHARE = 0.25;
/** The quota is reported as nearly used up once this fraction of it is in use. */
const FULL_SHARE = 0.85;

const REGULAR_COMPACTION: Step = {
  text: 'To compact regularly, start the members with --auto-compaction-mode=periodic --auto-compaction-retention=1h. In a cluster of Kubernetes, its API server compacts: see its --etcd-compaction-interval',
};

interface Space {
  readonly server: ServerFacts;
  readonly quotaBytes: number;
  readonly fileBytes: number;
  /** Space used by superseded and deleted values, estimated from the number of revisions. */
  readonly historyBytes: number;
  readonly historyRevisions: number;
  /** Total size of the free pages in the file. */
  readonly freeBytes: number;
}

function spaces(facts: Facts): readonly Space[] {
  return answering(facts).map((server) => {
    const { databaseBytes = 0, usedBytes = 0 } = server.status ?? {};
    const metric = (name: string) => total(server.metrics?.last ?? {}, name) ?? 0;
    const current = metric('etcd_debugging_mvcc_current_revision');
    const compacted = Math.max(metric('etcd_debugging_mvcc_compact_revision'), 0);
    const keys = metric('etcd_debugging_mvcc_keys_total');
    // Negative if the server has no quota.
    const quota = metric('etcd_server_quota_backend_bytes') || (server.status?.quotaBytes ?? 0);
    // Subtract the number of keys, because a compaction keeps one revision of each key.
    const historyRevisions = Math.max(current - compacted - keys, 0);
    return {
      server,
      quotaBytes: quota > 0 ? quota : UNKNOWN_QUOTA,
      fileBytes: databaseBytes,
      historyRevisions,
      historyBytes: (usedBytes * historyRevisions) / Math.max(historyRevisions + keys, 1),
      freeBytes: databaseBytes - usedBytes,
    };
  });
}

function isNotCompacted({ historyBytes, quotaBytes }: Space): boolean {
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
  const isOld = full.some(isNotCompacted);
  return [
    {
      id: 'quota-full',
      title: 'The database is full, so the cluster refuses writes',
      evidence: [
        ...full.map((space) => sizeText(facts, space)),
        ...(hasAlarm ? ['the alarm NOSPACE is active'] : []),
        ...full.slice(0, 1).flatMap(wasteTexts),
        ...rangeTexts(facts),
      ],
      next: [recovery(facts), ...(isOld ? [REGULAR_COMPACTION] : makeRoom(facts))],
    },
  ];
};

/** Reports that the history is not being compacted. */
export const missingCompaction: Rule = (facts) => {
  const old = spaces(facts).filter(isNotCompacted);
  if (old.length === 0 || fullDatabase(facts).length > 0) return [];
  return [
    {
      id: 'not-compacted',
      title: 'Nobody compacts the history, which fills the database',
      evidence: [
        ...old.map((space) => sizeText(facts, space)),
        ...old.slice(0, 1).flatMap(wasteTexts),
      ],
      next: [recovery(facts), REGULAR_COMPACTION],
    },
  ];
};

/** Reports space that a compaction has freed but no defragmentation has reclaimed. */
export const fragmentation: Rule = (facts) => {
  const free = spaces(facts).filter(isFragmented);
  const isCovered = fullDatabase(facts).length > 0 || missingCompaction(facts).length > 0;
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
          text: 'Return it to the file system and to the quota. Without --yes, this only prints the plan',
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
    if (isFragmented(space) || isNotCompacted(space)) return false;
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
  const [server] = answering(facts);
  const words = ['etcdkit', 'data', 'du', server?.endpoint ?? '', ...facts.connectionFlags];
  return [
    {
      text: 'If current keys need the space, see which, and delete some or start the members with a larger --quota-backend-bytes',
      command: commandLine(words),
    },
  ];
}

function sizeText(facts: Facts, { server, fileBytes, quotaBytes }: Space): string {
  const size = `${serverName(facts, server)}: ${humanizeBytes(fileBytes)}`;
  if (quotaBytes === UNKNOWN_QUOTA) return size;
  return `${size} of ${humanizeBytes(quotaBytes)} (--quota-backend-bytes)`;
}

function wasteTexts(space: Space): string[] {
  const { historyBytes, historyRevisions, freeBytes } = space;
  return [
    ...(isNotCompacted(space)
      ? [`about ${humanizeBytes(historyBytes)} are ${historyRevisions} old revisions of keys`]
      : []),
    ...(isFragmented(space) ? [`${humanizeBytes(freeBytes)} are free pages`] : []),
  ];
}

/** Describes the largest ranges, if they were collected. */
export function rangeTexts({ ranges = [] }: Facts): readonly string[] {
  return ranges.slice(0, 3).map(({ prefix = 'a prefix', keys, bytes }) => {
    return `${prefix} has ${keys} ${keys === 1 ? 'key' : 'keys'} with about ${humanizeBytes(bytes)}`;
  });
}
