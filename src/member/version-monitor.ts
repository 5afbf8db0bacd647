import type { Logger } from '../base/logger.js';
import type { Timer } from '../base/platform/time/clock.js';
import { shortVersion } from '../base/release.js';
import { isEtcdError } from '../protocol/proto/errors.js';
import { DowngradeInfoSetRequest } from '../protocol/proto/gen/membershippb/membership.js';
import type { BackgroundJob } from './background-job.js';
import type { LocalMember } from './local-member.js';
import {
  DowngradeTargetError,
  isDowngraded,
  LOWEST_CLUSTER_VERSION,
  nextClusterVersion,
  reportedRelease,
} from './membership/cluster-version.js';
import { type EntryForm, entryForm, versionEntry } from './membership/entry-form.js';

/** Interval at which the leader updates the cluster version, in ms. */
const ROUND_MILLIS = 4000;
/** Timeout of a request for a peer's version, in ms. */
const VERSION_TIMEOUT_MILLIS = 1000;
/**
 * How long a member waits for the versions of its peers if the cluster has no version yet, in ms.
 * Entries written before the versions are known might be unreadable for an older member.
 */
export const UNKNOWN_MEMBERS_MILLIS = 5000;
/** Delay before retrying peers that did not answer, in ms. */
const UNKNOWN_RETRY_MILLIS = 100;

type MonitoredMember = Pick<
  LocalMember,
  'clock' | 'cluster' | 'calls' | 'isLeader' | 'proposeEntry' | 'propose' | 'onFirstCommit'
>;

export interface VersionMonitorOptions {
  readonly member: MonitoredMember;
  readonly logger: Logger;
  /** Interval at which the leader checks whether a downgrade is complete, in ms, or 0 for never. */
  readonly downgradeCheckMillis: number;
  /** The version, `major.minor`, above which this member does not let the cluster rise. */
  readonly maxClusterVersion?: string | undefined;
}

/** Sets the cluster version to the oldest member's version, and ends a completed downgrade. */
export class VersionMonitor implements BackgroundJob {
  readonly #options: VersionMonitorOptions;
  #timers: Timer[] = [];
  #forget: () => void = () => {};
  #round: Promise<void> | undefined;
  /** Monotonic time in ms at which the monitor stops waiting for unknown versions. */
  #patienceEnds: number | undefined;
  /** Maps the id of each current peer to the release that it last reported. */
  #lastReleases = new Map<bigint, string | undefined>();
  #isStopped = false;

  constructor(options: VersionMonitorOptions) {
    this.#options = options;
  }

  /** The release that this member reports to its peers. */
  get release(): string {
    const { maxClusterVersion, member } = this.#options;
    return reportedRelease(maxClusterVersion, member.cluster.version);
  }

  start(): void {
    const { member, logger, downgradeCheckMillis } = this.#options;
    const { clock } = member;
    const observed = (message: string, work: () => Promise<void>) => (): void => {
      work().catch((error: unknown) => {
        if (!this.#isStopped) logger.error(message, { error: String(error) });
      });
    };
    const update = observed('Failed to monitor cluster version', () => this.update());
    this.#forget = member.onFirstCommit(update);
    this.#timers.push(clock.setPeriodic(ROUND_MILLIS, update));
    if (downgradeCheckMillis > 0) {
      const check = observed('failed to cancel downgrade', () => this.endDowngrade());
      this.#timers.push(clock.setPeriodic(downgradeCheckMillis, check));
    }
  }

  stop(): void {
    this.#isStopped = true;
    this.#forget();
    for (const timer of this.#timers) timer.cancel();
    this.#timers = [];
  }

  /**
   * If this member is the leader, updates the cluster version to the oldest member's version, or to
   * the target of a downgrade. Concurrent calls share one update.
   * @throws EtcdError if the proposal fails
   */
  update(): Promise<void> {
    this.#round ??= this.#update().finally(() => {
      this.#round = undefined;
    });
    return this.#round;
  }

  /**
   * Ends a downgrade when all members run the target release. Does nothing if this member is not
   * the leader.
   */
  async endDowngrade(): Promise<void> {
    const { member, logger } = this.#options;
    const target = member.cluster.downgradeTarget;
    if (!member.isLeader || target === undefined) return;
    if (!isDowngraded([this.release, ...(await this.#askAll())], target)) return;
    logger.info('the cluster has been downgraded', { 'cluster-version': target });
    const request = { enabled: false, ver: '' };
    const payload = DowngradeInfoSetRequest.encode(request).finish();
    await member.propose('downgradeInfoSet', request, payload);
  }

  /** Returns the entry form that all members can read. */
  async entryForm(): Promise<EntryForm> {
    const { cluster } = this.#options.member;
    // Ask the other members only if the cluster version does not determine the form.
    if (cluster.isAtLeast(3, 5)) return 'v3';
    return this.#formFor(await this.#releases());
  }

  /**
   * Chooses the entry form from `releases` and from the releases that unreachable members reported
   * earlier. Those members matter because a stopped 3.4 member reads the entry when it restarts. If
   * the entry had the v3 form, that member would panic at every start.
   */
  #formFor(releases: readonly (string | undefined)[]): EntryForm {
    const { version } = this.#options.member.cluster;
    return entryForm(version, [this.release, ...releases, ...this.#lastReleases.values()]);
  }

  async #update(): Promise<void> {
    const { member, logger } = this.#options;
    if (!member.isLeader) return;
    const releases = await this.#releases();
    const { version, downgradeTarget } = member.cluster;
    if (!member.isLeader) return;
    let next: string | undefined;
    try {
      next = nextClusterVersion(version, [this.release, ...releases], downgradeTarget);
    } catch (error) {
      if (!(error instanceof DowngradeTargetError)) throw error;
      logger.error('Failed to monitor cluster version', { error: error.message });
    }
    if (next === undefined) return;
    await this.#propose(version, next, this.#formFor(releases));
  }

  async #propose(version: string | undefined, next: string, form: EntryForm): Promise<void> {
    const { member, logger } = this.#options;
    const field = { 'cluster-version': shortVersion(next) };
    logger.info(
      version === undefined
        ? `setting up initial cluster version using ${form} API`
        : `updating cluster version using ${form} API`,
      version === undefined ? field : { from: version, to: next },
    );
    await member.proposeEntry<'clusterVersionSet'>({ ver: next }, (id) =>
      versionEntry(form, id, next),
    );
    logger.info(
      version === undefined ? 'set initial cluster version' : 'updated cluster version',
      field,
    );
    logger.info('enabled capabilities for version', field);
  }

  /**
   * Returns the release of each peer, or undefined for a peer that did not answer. If the cluster
   * has no version yet, or only the initial 3.0.0, this method waits some time for all answers,
   * because a 3.4 member that starts late panics on entries that it cannot read.
   */
  async #releases(): Promise<(string | undefined)[]> {
    const { clock, cluster } = this.#options.member;
    this.#patienceEnds ??= clock.monotonicMillis() + UNKNOWN_MEMBERS_MILLIS;
    for (;;) {
      const releases = await this.#askAll();
      const { version = LOWEST_CLUSTER_VERSION } = cluster;
      const isOpen = version === LOWEST_CLUSTER_VERSION && releases.includes(undefined);
      const isLate = this.#isStopped || clock.monotonicMillis() >= this.#patienceEnds;
      if (!isOpen || isLate) return releases;
      await new Promise<void>((resolve) => clock.setTimer(UNKNOWN_RETRY_MILLIS, resolve));
    }
  }

  async #askAll(): Promise<(string | undefined)[]> {
    const { cluster, calls } = this.#options.member;
    const peers = cluster.members().filter(({ id }) => id !== cluster.localMemberId);
    const releases = await Promise.all(
      peers.map(async ({ peerUrls }) => {
        try {
          return (await calls.version(peerUrls, VERSION_TIMEOUT_MILLIS)).server;
        } catch (error) {
          if (isEtcdError(error, 'Stopped')) throw error;
          // As long as the release of any member is unknown, an existing cluster version does not
          // change.
          return undefined;
        }
      }),
    );
    this.#lastReleases = new Map(
      peers.map(({ id }, at) => [id, releases[at] ?? this.#lastReleases.get(id)]),
    );
    return releases;
  }
}
