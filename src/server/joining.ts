import { join as joinPath } from 'node:path';
import type { Logger } from '../base/logger.js';
import { failureText } from '../base/platform/files/file-error-text.js';
import { parseFullRelease, parseRelease } from '../base/release.js';
import type { MemberPlan } from '../member/bootstrap/bootstrap-options.js';
import type { MemberDirectories } from '../member/bootstrap/directories.js';
import type { OpenMemberOptions } from '../member/bootstrap/open-member.js';
import { IMPORTED_DATABASE } from '../member/database-choice/choose-database.js';
import type { LocalMember } from '../member/local-member.js';
import { formatId } from '../member/membership/member.js';
import { SnapError } from '../storage/snap/snap-error.js';
import { hasV2UserData } from '../storage/snap/v2-store-json.js';
import type { JoinConfig } from './config/join-config.js';
import type { ServerConfig } from './config/server-config.js';
import { confirmCluster } from './join/cluster-identity.js';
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

/** How long the start of a member with data waits for the endpoints of `--join`, in ms. */
const CONFIRM_MILLIS = 3000;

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
  /** The value of `--join`, if it is known to name the cluster of this member. */
  #confirmed: string | undefined;

  private constructor(options: JoiningOptions, file: JoinRecordFile) {
    this.#options = options;
    this.#file = file;
    this.#logger = options.logger.at('server/joining.ts');
  }

  /** @throws DataDirectoryError; JoinError if the directory has the data of another cluster */
  static async open(options: JoiningOptions): Promise<Joining> {
    const { config, platform, directories, peerSide } = options;
    const file = await JoinRecordFile.open(platform.fs, directories.member);
    const joining = new Joining(options, file);
    if (config.join !== undefined) await joining.#confirmCluster(config.join);
    peerSide.acceptsSnapshot = (store, id) => joining.#acceptsSnapshot(store, id);
    return joining;
  }

  /** Returns the options with which a member without data finds its cluster. */
  bootstrap(): Pick<OpenMemberOptions, 'initialCluster' | 'findCluster'> {
    const { config } = this.#options;
    const { join, creationRefusal } = config;
    const refuse = () => Promise.reject(new Error(creationRefusal));
    const hasJoined = this.#file.record?.cluster_id !== undefined;
    return {
      // The log of a member that has joined may be empty, which must not start a new cluster.
      initialCluster: initialCluster(
        hasJoined ? { ...config, initialClusterState: 'existing' } : config,
      ),
      findCluster: join ? () => this.#enter(join) : creationRefusal ? refuse : undefined,
    };
  }

  /** Returns the limit of the cluster version, and updates the stored one. */
  async holdVersion({ cluster }: LocalMember): Promise<string | undefined> {
    const { config } = this.#options;
    let { record } = this.#file;
    if (record === undefined && (config.join !== undefined || (await this.#isImported()))) {
      // The directory comes from elsewhere, for example from the etcd that ran here. Nobody has
      // asked for an upgrade, after which that etcd could no longer join.
      record = { max_cluster_version: limitAt(parseFullRelease(cluster.version)), finished: true };
    }
    if (record !== undefined) {
      record = { ...record, endpoints: this.#confirmed ?? record.endpoints };
      const isReplaced = config.maxClusterVersion !== undefined;
      await this.#file.write(isReplaced ? { ...record, max_cluster_version: undefined } : record);
    }
    const limit = config.maxClusterVersion ?? record?.max_cluster_version;
    if (limit !== undefined && limitAt(parseRelease(limit)) !== undefined) {
      this.#logger.info(
        'this member holds the cluster version; to raise it, set a higher --max-cluster-version on all members',
        { 'max-cluster-version': limit },
      );
    }
    return limit;
  }

  /** The renamed database also shows an import whose start was interrupted before this step. */
  async #isImported(): Promise<boolean> {
    const { platform, directories } = this.#options;
    return (await platform.fs.stat(joinPath(directories.snap, IMPORTED_DATABASE))) !== undefined;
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

  /**
   * Data that has never been seen in the cluster of `--join` is refused. Other data only causes a
   * warning: an address may have been reused, or `--join-or-create` may start a restored member.
   */
  async #confirmCluster(join: JoinConfig): Promise<void> {
    const { config, platform, directories } = this.#options;
    const { record } = this.#file;
    const value = join.cluster.endpoints.join();
    // A record of an earlier release has no endpoints.
    const known = record?.endpoints ?? (record?.cluster_id === undefined ? undefined : value);
    const signal = this.#options.signal ?? new AbortController().signal;
    const clients = this.#clients(join, signal, CONFIRM_MILLIS);
    const isOwn = (endpoint: string): boolean =>
      config.advertiseClientUrls.some(({ text, host }) => [text, host].includes(endpoint));
    const isConfirmed =
      known === value ||
      (await confirmCluster({
        fs: platform.fs,
        logger: this.#logger,
        directories,
        clients,
        endpoints: join.cluster.endpoints.filter((endpoint) => !isOwn(endpoint)),
        refuses: known === undefined && !join.mayCreate,
      }).finally(() => clients.close()));
    if (isConfirmed) this.#confirmed = value;
  }

  /**
   * A snapshot of etcd 3.4 or 3.5 may have keys of the v2 API, which this server does not keep. A
   * join stops before the snapshot is stored, so that the next start cannot pass over them.
   */
  #acceptsSnapshot(store: Uint8Array, localId: bigint): boolean {
    const { config, shutdown } = this.#options;
    if (!hasV2Data(store)) return true;
    const fact = 'the cluster has keys or users of the v2 API, which etcdkit does not keep';
    if (
      config.discardsV2Data ||
      config.join === undefined ||
      this.#file.record?.finished !== false
    ) {
      this.#logger.warn(`${fact}; they are lost when the last etcd member is removed`);
      return true;
    }
    shutdown.fail(
      new JoinError(
        `${fact}; delete them and start again, or give up with "member remove ${formatId(localId)}"`,
      ),
    );
    return false;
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

  #clients(
    { cluster }: JoinConfig,
    signal: AbortSignal,
    requestTimeoutMillis = this.#options.config.requestTimeoutMillis,
  ): EndpointClients {
    return new EndpointClients({
      signal,
      requestTimeoutMillis,
      // The client's code is loaded only if it is needed.
      open: async (options) =>
        (await import('./remote-cluster.js')).openRemoteCluster(cluster, options),
    });
  }
}

/** A snapshot need not contain a v2 store, because the database has the members too. */
function hasV2Data(data: Uint8Array): boolean {
  try {
    return hasV2UserData(data);
  } catch (error) {
    if (error instanceof SnapError) return false;
    throw error;
  }
}
