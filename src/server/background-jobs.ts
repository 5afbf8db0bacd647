import type { Logger } from '../base/logger.js';
import type { BackgroundJob } from '../member/background-job.js';
import type { MemberDirectories } from '../member/bootstrap/directories.js';
import { AutoCompactor } from '../member/compactor/auto-compactor.js';
import {
  PeriodicRetention,
  type Retention,
  RevisionRetention,
} from '../member/compactor/retention.js';
import { CorruptionChecker } from '../member/corruption/corruption-checker.js';
import { CorruptionMonitor } from '../member/corruption/corruption-monitor.js';
import { FilePurger } from '../member/file-purger.js';
import { HeapGuard } from '../member/heap-guard.js';
import { IndexPacker } from '../member/index-packer.js';
import type { LocalMember } from '../member/local-member.js';
import type { VersionMonitor } from '../member/version-monitor.js';
import { CompactionRequest } from '../protocol/proto/gen/etcdserverpb/rpc.js';
import type { AutoCompaction, ServerConfig } from './config/server-config.js';
import type { ServerPlatform } from './platform.js';
import { LeaderLoss } from './services/leader-loss.js';
import type { OpenStreams } from './services/open-streams.js';

export interface BackgroundJobsOptions {
  readonly config: ServerConfig;
  readonly platform: ServerPlatform;
  readonly logger: Logger;
  readonly member: LocalMember;
  readonly directories: MemberDirectories;
  /** The streams of clients that require a leader. */
  readonly leaderStreams: OpenStreams;
  readonly versions: VersionMonitor;
}

/**
 * Creates most of the jobs that run independently of requests. `server.ts` adds the remaining jobs,
 * and starts and stops all jobs.
 */
export function backgroundJobs(options: BackgroundJobsOptions): BackgroundJob[] {
  const { config, platform, logger, member, directories, leaderStreams } = options;
  const { fs, clock, onFullCollection, heapUse } = platform;
  const jobs: BackgroundJob[] = [
    new FilePurger({
      ...config,
      fs,
      clock,
      logger,
      snapDirectory: directories.snap,
      walDirectory: directories.wal,
      holdsSegment: (name) => member.holdsLogSegment(name),
      appliedIndex: () => member.appliedIndex,
    }),
    new LeaderLoss({
      clock,
      intervalMillis: config.electionMillis,
      hasLeader: () => member.leaderId !== 0n,
      streams: leaderStreams,
    }),
    options.versions,
    new CorruptionMonitor({
      checker: new CorruptionChecker(member, logger.at('corruption/corruption-checker.ts')),
      clock,
      logger,
      // While a following cluster copies anew, its members pass through different histories.
      isLeader: () => member.isLeader && !member.following.isCopying,
      periodMillis: config.corruptCheckMillis,
      compactHashMillis: config.features.CompactHashCheck ? config.compactHashCheckMillis : 0,
    }),
  ];
  if (onFullCollection !== undefined) {
    jobs.push(new IndexPacker({ clock, onFullCollection, store: member.store }));
  }
  if (onFullCollection !== undefined && heapUse !== undefined) {
    jobs.push(
      new HeapGuard({
        onFullCollection,
        heapUse,
        logger,
        indexSize: () => member.store.indexSize,
        raiseAlarm: (explain) => member.space.raise(explain),
      }),
    );
  }
  if (config.autoCompaction !== undefined) {
    jobs.push(
      new AutoCompactor({
        retention: retentionOf(config.autoCompaction, clock.monotonicMillis()),
        clock,
        logger,
        currentRevision: () => member.store.currentRevision,
        isPaused: () => !member.isLeader || member.following.isCopying,
        compact: (revision) => compact(member, revision),
      }),
    );
  }
  return jobs;
}

function retentionOf(compaction: AutoCompaction, now: number): Retention {
  return compaction.mode === 'revision'
    ? new RevisionRetention(compaction.retentionRevisions)
    : new PeriodicRetention(compaction.retentionMillis, now);
}

async function compact(member: LocalMember, revision: number): Promise<void> {
  const request = CompactionRequest.create({ revision });
  await member.propose('compaction', request, CompactionRequest.encode(request).finish());
}
