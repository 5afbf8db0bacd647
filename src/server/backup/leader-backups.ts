import { errorMessage } from '../../base/errors.js';
import { formatGoMillis } from '../../base/go-format.js';
import type { Logger } from '../../base/logger.js';
import type { MetricRegistry } from '../../base/metrics/registry.js';
import type { Clock, Timer } from '../../base/platform/time/clock.js';
import { runOnSchedule, Schedule } from '../../base/platform/time/schedule.js';
import { withoutUrlSecrets } from '../../base/url-secrets.js';
import type { BackgroundJob } from '../../member/background-job.js';
import type { LocalMember } from '../../member/local-member.js';
import {
  type BackupConfig,
  type BackupReport,
  checkBackupConfig,
  type DueBackup,
  makeDueBackup,
  type ReportGauges,
  reportGauges,
} from '../../tools/backup/making/due-backup.js';
import type { Following } from '../services/following.js';
import { backUpOnThread } from './backup-thread.js';
import { lagOf, memberSnapshot, sourceFacts } from './member-source.js';

/** How often the member checks whether it is the leader. */
const CHECK_MILLIS = 200;

export interface LeaderBackupsOptions {
  readonly config: BackupConfig;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly registry: MetricRegistry;
  /** The script that the worker thread runs. If undefined, backups run on this thread. */
  readonly program: URL | undefined;
  /** For the drills of backups that run on this thread. */
  readonly startMember: DueBackup['startMember'];
}

interface Origin {
  readonly member: LocalMember;
  readonly following: Following | undefined;
}

/**
 * Backs up the cluster on a schedule while this member is the leader. If the previous leader missed
 * the most recent scheduled backup, a new leader makes that backup first.
 */
export class LeaderBackups {
  readonly #options: LeaderBackupsOptions;
  readonly #schedule: Schedule;
  readonly #gauges: ReportGauges;

  private constructor(options: LeaderBackupsOptions, schedule: Schedule) {
    this.#options = options;
    this.#schedule = schedule;
    this.#gauges = reportGauges(options.registry);
  }

  /** @throws Error if a setting is wrong */
  static async open(options: LeaderBackupsOptions): Promise<LeaderBackups> {
    await checkBackupConfig(options.config);
    return new LeaderBackups(options, Schedule.parse(options.config.schedule));
  }

  /** @param following set for a standby */
  jobOf(member: LocalMember, following?: Following): BackgroundJob {
    const { clock } = this.#options;
    let timer: Timer | undefined;
    let leading: AbortController | undefined;
    let working = Promise.resolve();
    const check = (): void => {
      // A backup of an unfinished copy would push a good one out.
      const leads = member.isLeader && !member.following.isCopying;
      if (leads === (leading !== undefined)) return;
      leading?.abort(new Error('the member no longer leads'));
      leading = leads ? new AbortController() : undefined;
      const signal = leading?.signal;
      // Wait for the previous run, which may still be removing its files.
      if (signal !== undefined)
        working = working.then(() => this.#run({ member, following }, signal));
    };
    return {
      start: () => {
        timer = clock.setPeriodic(CHECK_MILLIS, check);
      },
      async stop() {
        timer?.cancel();
        leading?.abort(new Error('the member stops'));
        await working;
      },
    };
  }

  #run(origin: Origin, signal: AbortSignal): Promise<void> {
    const { clock, logger } = this.#options;
    return runOnSchedule({
      schedule: this.#schedule,
      clock,
      signal,
      work: (due) => this.#backUp(origin, due, signal),
      onFailure: (error, retryMillis) => {
        logger.warn('failed to back up the cluster', {
          to: withoutUrlSecrets(this.#options.config.to),
          error: errorMessage(error),
          'next-attempt':
            retryMillis === undefined ? 'as scheduled' : `in ${formatGoMillis(retryMillis)}`,
        });
        this.#recordFailure();
      },
      onOverdue: (running) => {
        const to = withoutUrlSecrets(this.#options.config.to);
        logger.warn('the backup has not ended, and the next one is due', { to, running });
        this.#recordFailure();
      },
    });
  }

  #recordFailure(): void {
    this.#gauges.backup.record({
      endedAt: this.#options.clock.wallMillis(),
      isSuccess: false,
      durationMillis: undefined,
      bytes: undefined,
    });
  }

  async #backUp({ member, following }: Origin, due: number, signal: AbortSignal): Promise<void> {
    const { config, program, clock, startMember } = this.#options;
    const snapshot = (ended: AbortSignal | undefined) => memberSnapshot(member, ended);
    const lag = following && (await lagOf(following, signal));
    const facts = sourceFacts(member);
    const source = { ...facts, doubt: facts.doubt ?? lag, snapshot };
    const report = (told: BackupReport): void => this.#report(told);
    const backup = { config, due, source, signal, report };
    await (program === undefined
      ? makeDueBackup({ ...backup, startMember })
      : backUpOnThread({ ...backup, program, clock }));
  }

  #report(report: BackupReport): void {
    const { logger } = this.#options;
    if (report.kind === 'made') {
      const { place, revision } = report;
      logger.info('backed up the cluster', { place, revision });
    } else if (report.kind === 'removed') {
      logger.info('removed old backups', { count: report.count });
    } else if (report.kind === 'not removed') {
      logger.warn('failed to remove old backups', { error: report.reason });
    } else if (report.kind === 'doubtful') {
      logger.error('failed to make a sound backup', {
        error: report.reason,
        remedy:
          'Make a sound member the leader with "etcdkit move-leader"; a standby needs its source',
      });
    } else if (report.kind === 'drilled') {
      logger.info('the backup has passed its drill', {
        backup: report.backup,
        notes: report.notes,
      });
    } else if (report.kind === 'failed drill') {
      logger.error('the backup has failed its drill', { error: report.reason });
    } else if (report.kind === 'warning') {
      logger.warn('check the backups', { warning: report.warning });
    } else {
      this.#gauges[report.kind].record(report.outcome);
    }
  }
}
