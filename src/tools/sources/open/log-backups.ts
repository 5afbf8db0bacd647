import { join } from 'node:path';
import { temporaryDirectory } from '../../../base/platform/files/temporary-directory.js';
import { boundsOf } from '../../../base/range-bounds.js';
import type { TimeSpan } from '../../../base/time-span.js';
import { ToolError } from '../../../base/tool-error.js';
import type { OpenChains } from '../../backup/reading/chain-reader.js';
import type { StoreListing, TimelineOutline } from '../../backup/reading/store-reader.js';
import type { UnpackSettings } from '../../backup/restore/recovered-snapshot.js';
import type { MemberLog } from '../../replay/outcomes/member-log.js';
import { extendTo } from '../abilities.js';
import { extentOf, lastOf } from '../history/extent.js';
import { matchExtents } from '../history/same-history.js';
import { storedExtents } from '../history/stored-extents.js';
import { LogSource } from '../log-source.js';
import { openFiles } from '../open-files.js';
import { ALL_KEYS, type KeySource, type TimesRequest } from '../source.js';
import { listingOf, type SourceOptions, unpacking } from './open-source.js';

/*
 * Dates the revisions of a member's log by a store of backups. A joined history reads the latest
 * timeline, but the log of a bad day is often of one that a restore has since abandoned. So the
 * timeline is chosen by comparing its keys with the member's. A log can also go on differently
 * after the end of a timeline, so only revisions that both are proven to share get times.
 */

/** At most this many of a store's earlier timelines are compared with a log, the newest first. */
const MAX_EARLIER_TIMELINES = 4;

type Timeline = OpenChains & { readonly timeline: TimelineOutline };

/**
 * Returns when the revisions of a log were made, as far as a store knows.
 * @throws ToolError if the store cannot be read, or has no backups of the log's history
 */
export async function storedTimesOfLog(
  log: MemberLog,
  location: string,
  options: SourceOptions & TimesRequest,
): Promise<TimeSpan[]> {
  const temporary = await temporaryDirectory('etcdkit-source-');
  let directories = 0;
  const newDirectory = async (): Promise<string> => {
    const path = join(temporary.path, String(directories++));
    await log.fs.makeDirectory(path, { mode: 0o700 });
    return path;
  };
  let member: KeySource | undefined;
  try {
    const listing = await listingOf(location);
    const keys = await keysOfMember(log, await newDirectory());
    member = keys;
    const { clusterId } = log.reader.outline.identity;
    return await unpacking(options, (settings) => {
      const timelines = timelinesOf(listing, clusterId, settings, newDirectory);
      return timesOfShared(keys, timelines, clusterId, options);
    });
  } finally {
    await member?.close();
    await temporary.remove();
  }
}

/** Opens the keys that a log has made. A database that contradicts the log proves nothing of it. */
async function keysOfMember(log: MemberLog, temporary: string): Promise<KeySource> {
  const { fs, dataDirectory, reader } = log;
  const { directory } = reader.files;
  const { facts, beginsEmpty } = await log.outcomes();
  if (facts !== undefined && dataDirectory !== undefined) {
    const walDirectory = reader.files.dataDirectory === dataDirectory ? undefined : directory;
    return openFiles({ fs, path: dataDirectory, temporary, walDirectory });
  }
  if (!beginsEmpty) {
    const hint = "name the member's data directory, and this WAL with --wal-dir";
    throw new ToolError('failed', 'the revisions of the WAL are unknown without its database', {
      hint,
    });
  }
  const files = { fs, path: directory, log: directory, dataDirectory: undefined, temporary };
  return new LogSource(files, undefined);
}

/** Yields the latest timeline of a cluster, and then the earlier ones. The caller closes each. */
async function* timelinesOf(
  listing: StoreListing,
  clusterId: bigint,
  settings: UnpackSettings,
  temporaryDirectory: () => Promise<string>,
): AsyncGenerator<Timeline> {
  const store = await listing.open({ ...settings, scope: boundsOf(ALL_KEYS), temporaryDirectory });
  const latest = await store.openHistory({}, clusterId);
  yield latest;
  const abandoned = await listing.abandonedTimelines(settings);
  const earlier = abandoned.filter((number) => number < latest.timeline.number);
  for (const number of earlier.slice(0, MAX_EARLIER_TIMELINES))
    yield await store.openTimeline(number);
}

/** @throws ToolError if none of the timelines has the member's history */
async function timesOfShared(
  member: KeySource,
  timelines: AsyncIterable<Timeline>,
  clusterId: bigint,
  request: TimesRequest,
): Promise<TimeSpan[]> {
  const found: TimeSpan[][] = [];
  let objection: string | undefined;
  for await (const opened of timelines) {
    const group = storedExtents(opened);
    try {
      // A database does not record the id of its cluster, so the comparison of keys lacks it.
      if (clusterId !== 0n && BigInt(`0x${opened.timeline.clusterId}`) !== clusterId) {
        objection ??= 'their cluster ids differ';
        continue;
      }
      await extendTo(member, lastOf(group.extents));
      const own = await extentOf(member);
      const match = await matchExtents([own], group.extents, ALL_KEYS);
      if (match.kind === 'different' || match.isSuspect) {
        objection ??= match.reason;
        continue;
      }
      // The further evidence comes from Kubernetes' Leases, which the log has itself.
      for await (const { spans } of group.times(request)) {
        found.push(spans.map((span) => upTo(span, match.provenRevision)));
        break;
      }
      // A log does not go on after a restore, so it has no changes of an even earlier timeline.
      if (opened.timeline.firstBackupRevision < match.provenRevision) break;
    } finally {
      await group.close();
    }
  }
  if (found.length > 0) return found.flat();
  throw new ToolError('failed', `the backups and the WAL are not one history: ${objection}`, {
    hint: 'they are from two clusters, or from before and after a restore',
  });
}

/** Of a span after the last shared revision, it only follows that this revision was made earlier. */
function upTo(span: TimeSpan, revision: number): TimeSpan {
  if (span.first <= revision) return { ...span, last: Math.min(span.last, revision) };
  return { first: revision, last: revision, notBefore: 0, notAfter: span.notAfter };
}
