import type { Logger } from '../base/logger.js';
import { failureText } from '../base/platform/files/file-error-text.js';
import type { MemberPlan } from '../member/bootstrap/bootstrap-options.js';
import type { MemberDirectories } from '../member/bootstrap/directories.js';
import type { OpenMemberOptions } from '../member/bootstrap/open-member.js';
import type { LocalMember } from '../member/local-member.js';
import { parseRelease } from '../member/membership/cluster-version.js';
import type { JoinConfig } from './config/join-config.js';
import type { ServerConfig } from './config/server-config.js';
import { EndpointClients } from './join/endpoint-clients.js';
import { ClusterEntry, limitAt } from './join/enter-cluster.js';
import { becomeVoter, type FinishOptions, removeReplaced } from './join/finish-join.js';
import { JoinError } from './join/join-error.js';
import { JoinRecordFile, recordedTarget } from './join/join-record.js';
import { isNamed } from './join/next-step.js';
import { initialCluster } from './member-config.js';
import type { PeerSide } from './peer-side.js';
import type { ServerPlatform } from './platform.js';
import type { Shutdown } from './shutdown.js';

/**
 * How long a voter that cannot remove the old member waits before it counts as ready anyway, in
 * ms. A service manager would otherwise kill a member that the majority may depend on.
 */
const READY_PATIENCE_MILLIS = 30_000;

export interface JoiningOptions {
  readonly config: ServerConfig;
  readonly platform: Pick<ServerPlatform, 'fs' | 'clock'>;
  readonly logger: Logger;
  readonly shutdown: Shutdown;
  readonly directories: MemberDirectories;
  readonly peerSide: PeerSide;
  readonly signal?: AbortSignal | undefined;
}

/** The parts of a server's start that `--join` adds, or has left in the data directory. */
export class Joining {
  readonly #options: JoiningOptions;
  readonly #file: JoinRecordFile;
  readonly #logger: Logger;

  private constructor(options: JoiningOptions, file: JoinRecordFile) {
    this.#options = options;
    this.#file = file;
    this.#logger = options.logger.at('server/joining.ts');
  }

  /** @throws DataDirectoryError */
  static async open(options: JoiningOptions): Promise<Joining> {
    const { platform, directories } = options;
    return new Joining(options, await JoinRecordFile.open(platform.fs, directories.member));
  }

  /** Returns the options with which a member without data finds its cluster. */
  bootstrap(): Pick<OpenMemberOptions, 'initialCluster' | 'findCluster'> {
    const { config } = this.#options;
    const { join } = config;
    const hasJoined = this.#file.record?.cluster_id !== undefined;
    return {
      // The log of a member that has joined may be empty, which must not start a new cluster.
      initialCluster: initialCluster(
        hasJoined ? { ...config, initialClusterState: 'existing' } : config,
      ),
      findCluster: join && (() => this.#enter(join)),
    };
  }

  /** Returns the limit of the cluster version, and updates the stored one. */
  async holdVersion({ cluster }: LocalMember): Promise<string | undefined> {
    const { config } = this.#options;
    let { record } = this.#file;
    if (record === undefined && config.join !== undefined) {
      // The directory comes from elsewhere, for example from the etcd that ran here.
      record = { max_cluster_version: limitAt(parseRelease(cluster.version)), finished: true };
    }
    if (record !== undefined) {
      const isReplaced = config.maxClusterVersion !== undefined;
      await this.#file.write(isReplaced ? { ...record, max_cluster_version: undefined } : record);
    }
    const limit = config.maxClusterVersion ?? record?.max_cluster_version;
    if (limit !== undefined && limitAt(parseRelease(`${limit}.0`)) !== undefined) {
      this.#logger.info(
        'this member holds the cluster version; to raise it, set a higher --max-cluster-version on all members',
        { 'max-cluster-version': limit },
      );
    }
    return limit;
  }

  /**
   * Has a member that serves clients promoted, and removes the old member, unless an earlier start
   * has done so. Failures are logged and retried, because a voter must keep running. The promise
   * never rejects, and stays pending if the server stops first.
   */
  finish(member: LocalMember): Promise<void> {
    const { config, platform, shutdown } = this.#options;
    const { join } = config;
    const { record } = this.#file;
    const isOpen = record?.finished === false;
    const id = isOpen ? recordedTarget(record, join?.replace ?? '') : undefined;
    if (id === undefined) this.#warnOfKeptMember(member);
    if (join === undefined || !(isOpen || member.isLearner)) return Promise.resolve();
    const stopping = new AbortController();
    shutdown.cleanups.add(() => stopping.abort());
    const { signal } = stopping;
    const clients = this.#clients(join, signal);
    const options = { join, member, clients, signal, clock: platform.clock, logger: this.#logger };
    return new Promise((ready) => {
      this.#complete(options, id, ready)
        .catch((error: unknown) => {
          if (!signal.aborted) shutdown.fail(error);
        })
        .finally(() => clients.close());
    });
  }

  async #complete(options: FinishOptions, id: bigint | undefined, ready: () => void) {
    await becomeVoter(options);
    if (id !== undefined && id !== options.member.cluster.localMemberId) {
      const patience = options.clock.setTimer(READY_PATIENCE_MILLIS, ready);
      await removeReplaced(options, id).finally(() => patience.cancel());
    }
    options.signal.throwIfAborted();
    await this.#file.write({ ...this.#file.record, finished: true }).catch((error: unknown) => {
      // The next start finds that nothing is left to do, and writes the file again.
      this.#logger.warn('failed to record the end of the join', { error: failureText(error) });
    });
    this.#logger.info('joined the cluster');
    ready();
  }

  /** A later start removes nobody, because the name may have been given to a new member. */
  #warnOfKeptMember({ cluster }: LocalMember): void {
    const replace = this.#options.config.join?.replace ?? '';
    const others = cluster.members().filter(({ id }) => id !== cluster.localMemberId);
    if (replace === '' || !others.some((other) => isNamed(other, replace))) return;
    this.#logger.warn('--replace is ignored, because this member already has data', { replace });
  }

  async #enter(join: JoinConfig): Promise<MemberPlan | undefined> {
    const { config, platform, directories, peerSide } = this.#options;
    if (config.forceNewCluster) throw new JoinError('--force-new-cluster needs a member with data');
    if (this.#file.record?.finished === true) {
      throw new JoinError(
        `a member has run in ${directories.data}, but there is no log in ${directories.wal}; correct --wal-dir, or empty the data directory`,
      );
    }
    const signal = this.#options.signal ?? new AbortController().signal;
    const clients = this.#clients(join, signal);
    const entry = new ClusterEntry({
      join,
      follow: config.follow,
      clients,
      signal,
      clock: platform.clock,
      logger: this.#logger,
      calls: peerSide.calls,
      file: this.#file,
      initialCluster: initialCluster(config),
      applicant: {
        name: config.name,
        peerUrls: config.advertisePeerUrls.map(({ text }) => text),
        replace: join.replace,
        maxLearners: config.maxLearners,
      },
      sayNoData: (isTrue) => {
        peerSide.saysItHasNoData = isTrue;
      },
    });
    try {
      return await entry.run();
    } finally {
      clients.close();
    }
  }

  #clients({ cluster }: JoinConfig, signal: AbortSignal): EndpointClients {
    return new EndpointClients({
      signal,
      requestTimeoutMillis: this.#options.config.requestTimeoutMillis,
      // The client's code is loaded only if it is needed.
      open: async (options) =>
        (await import('./remote-cluster.js')).openRemoteCluster(cluster, options),
    });
  }
}
