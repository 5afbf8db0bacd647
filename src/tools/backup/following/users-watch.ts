import { createHash } from 'node:crypto';
import { mapInParallel } from '../../../base/chunks.js';
import type { CallOptions } from '../../../client/caller.js';
import { GrpcCode, isEtcdError, RpcError } from '../../../protocol/proto/errors.js';
import { SERVICES } from '../../../protocol/proto/services.js';
import type { Manifest } from '../manifest.js';
import type { FollowerOptions } from './follower-options.js';

/**
 * Time limit of a request about the cluster's users or members. It is short, because storing the
 * next segment and ending the program both wait for the request.
 */
export const CALL_MILLIS = 3000;
const PARALLEL_CALLS = 8;
/**
 * These codes mean that the cluster is unreachable. The backup follower's watch on the keys already
 * reports that, so these errors need no warning here.
 */
export const TEMPORARY_CODES: readonly number[] = [GrpcCode.Unavailable, GrpcCode.DeadlineExceeded];

const AUTH_REVISION_METRIC = /^etcd_debugging_auth_revision (\S+)$/m;

/** `hidden`: the cluster answers, but does not show whether all is the same. */
export type UsersVerdict = 'same' | 'changed' | 'hidden' | 'unreachable';

/**
 * Notices that the users, roles or passwords of the cluster differ from those in a full backup. A
 * watch does not report such changes, so the backup follower polls with this class, and then makes
 * a new full backup. It compares etcd's auth revision, a counter that grows with each such change.
 * etcd 3.4 has that revision only in its metrics. Without those, a hash of all users and roles shows
 * some changes, but never proves that there are none.
 */
export class UsersWatch {
  readonly #options: FollowerOptions;
  /**
   * The name of this process's last full backup, and the auth revision or hash that the cluster's
   * users had just before it.
   */
  #stored: { readonly backup: string; readonly state: string } | undefined;
  /** The auth revision at which etcd 3.4 was last seen with authentication enabled. */
  #enabledAt: number | undefined;
  #lastProblem: string | undefined;
  /** Whether each check has to read all users and roles. */
  isCostly = false;

  constructor(options: FollowerOptions) {
    this.#options = options;
  }

  /** Compares the users that the cluster has now with those of a backup. */
  async compareWith({ name, auth_revision, auth_enabled }: Manifest): Promise<UsersVerdict> {
    const state = await this.#read();
    if (state === 'hidden' || state === 'unreachable') return state;
    // A manifest records the auth revision, but not the hash that stands in for it with etcd 3.4.
    // The hash is therefore compared with that at this process's last backup, even if the given
    // manifest is that of another program's backup.
    const isHash = this.isCostly && state !== stateOf();
    const stored = isHash || this.#stored?.backup === name ? this.#stored?.state : undefined;
    if (state !== stored && state !== stateOf(auth_revision, auth_enabled)) return 'changed';
    return isHash ? 'hidden' : 'same';
  }

  /** Makes a full backup, and remembers which users it has. */
  async during(backUp: () => Promise<Manifest>): Promise<Manifest> {
    const state = await this.#read();
    const manifest = await backUp();
    this.#stored = { backup: manifest.name, state };
    return manifest;
  }

  /** Returns a text that differs if the users do, or the verdict that says why there is none. */
  async #read(): Promise<string> {
    try {
      const state = (await this.#status()) ?? (await this.#statusFromMetrics());
      this.isCostly = state === undefined;
      return state ?? (await this.#fingerprint());
    } catch (error) {
      if (!(error instanceof RpcError)) throw error;
      if (TEMPORARY_CODES.includes(error.code)) return 'unreachable';
      this.#warn(`changes to users and roles cannot be detected: ${error.message}`);
      return 'hidden';
    }
  }

  /** Returns undefined for etcd 3.4, which has no such call. */
  async #status(): Promise<string | undefined> {
    try {
      const { authRevision, enabled } = await this.#options.client.auth.status(this.#limit());
      return stateOf(Number(authRevision), enabled);
    } catch (error) {
      if (!(error instanceof RpcError) || error.code !== GrpcCode.Unimplemented) throw error;
      return undefined;
    }
  }

  /** Returns undefined without metrics, or if they are those of a proxy, which reports 0. */
  async #statusFromMetrics(): Promise<string | undefined> {
    const metrics = (await this.#options.readMetrics?.()) ?? '';
    const revision = Number(AUTH_REVISION_METRIC.exec(metrics)?.[1]);
    if (!(revision > 0)) return undefined;
    if (revision === 1) return stateOf();
    // Enabling authentication keeps the revision, and disabling it raises it.
    if (revision !== this.#enabledAt && !(await this.#isEnabled())) return stateOf(revision);
    this.#enabledAt = revision;
    return stateOf(revision, true);
  }

  /** The answer to a login without a name tells whether authentication is enabled. */
  async #isEnabled(): Promise<boolean> {
    try {
      await this.#options.client.caller.call(SERVICES.auth.authenticate, {}, this.#limit());
    } catch (error) {
      if (isEtcdError(error, 'AuthNotEnabled')) return false;
      if (!isEtcdError(error, 'AuthFailed')) throw error;
    }
    return true;
  }

  async #fingerprint(): Promise<string> {
    const { auth } = this.#options.client;
    const { users } = await auth.userList(this.#limit());
    const { roles } = await auth.roleList(this.#limit());
    if (users.length + roles.length === 0) return stateOf();
    this.#warn(
      'without its /metrics, this release of etcd does not show when a password changes or authentication is switched',
    );
    const granted = await mapInParallel(
      users,
      PARALLEL_CALLS,
      async (name) => (await auth.userGet(name, this.#limit())).roles,
    );
    const permissions = await mapInParallel(
      roles,
      PARALLEL_CALLS,
      async (name) => (await auth.roleGet(name, this.#limit())).perm,
    );
    return createHash('sha256')
      .update(JSON.stringify([users, granted, roles, permissions]))
      .digest('hex');
  }

  #limit(): CallOptions {
    return { timeoutMillis: CALL_MILLIS, expected: 'any' };
  }

  #warn(problem: string): void {
    if (problem === this.#lastProblem) return;
    this.#lastProblem = problem;
    const effect = 'a restore of changes after a full backup needs --allow-incomplete';
    this.#options.onEvent({ kind: 'problem', problem: `Warning: ${problem}; ${effect}` });
  }
}

/**
 * Returns the auth revision and the setting of authentication as one text that can be compared. The
 * defaults are those of a cluster that has never had users.
 */
function stateOf(revision = 1, isEnabled = false): string {
  return `${Math.max(1, revision)} ${isEnabled}`;
}
