import { createHash } from 'node:crypto';
import { mapInParallel } from '../../../base/chunks.js';
import type { CallOptions } from '../../../client/caller.js';
import { GrpcCode, RpcError } from '../../../protocol/proto/errors.js';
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

/**
 * Notices that the users, roles or passwords of the cluster differ from those in a full backup. A
 * watch does not report such changes, so the backup follower polls with this class, and then makes
 * a new full backup. It compares etcd's auth revision, a counter that grows with each such change.
 * etcd 3.4 does not tell that revision, so there it compares a hash of all users and roles.
 */
export class UsersWatch {
  readonly #options: FollowerOptions;
  /**
   * The name of this process's last full backup, and the auth revision or hash that the cluster's
   * users had just before it.
   */
  #stored: { readonly backup: string; readonly state: string | undefined } | undefined;
  #lastProblem: string | undefined;
  /** Whether each check has to read all users and roles. */
  isCostly = false;

  constructor(options: FollowerOptions) {
    this.#options = options;
  }

  /** Whether the cluster has other users than a backup; undefined if its users cannot be read. */
  async differFrom({ name, auth_revision, auth_enabled }: Manifest): Promise<boolean | undefined> {
    const state = await this.#read();
    if (state === undefined) return undefined;
    // A manifest records the auth revision, but not the hash that stands in for it with etcd 3.4.
    // With 3.4, the users are therefore compared with their hash at this process's last backup,
    // even if the given manifest is that of another program's backup.
    const stored = this.isCostly || this.#stored?.backup === name ? this.#stored?.state : undefined;
    return state !== stored && state !== stateOf(auth_revision, auth_enabled);
  }

  /** Makes a full backup, and remembers which users it has. */
  async during(backUp: () => Promise<Manifest>): Promise<Manifest> {
    const state = await this.#read();
    const manifest = await backUp();
    this.#stored = { backup: manifest.name, state };
    return manifest;
  }

  async #read(): Promise<string | undefined> {
    try {
      return (await this.#status()) ?? (await this.#fingerprint());
    } catch (error) {
      if (!(error instanceof RpcError)) throw error;
      if (TEMPORARY_CODES.includes(error.code)) return undefined;
      this.#warn(`changes to users and roles cannot be detected: ${error.message}`);
      return undefined;
    }
  }

  /** Returns undefined for etcd 3.4, which has no such call. */
  async #status(): Promise<string | undefined> {
    try {
      const { authRevision, enabled } = await this.#options.client.auth.status(this.#limit());
      this.isCostly = false;
      return stateOf(Number(authRevision), enabled);
    } catch (error) {
      if (!(error instanceof RpcError) || error.code !== GrpcCode.Unimplemented) throw error;
      this.isCostly = true;
      return undefined;
    }
  }

  async #fingerprint(): Promise<string> {
    const { auth } = this.#options.client;
    const { users } = await auth.userList(this.#limit());
    const { roles } = await auth.roleList(this.#limit());
    if (users.length + roles.length === 0) return stateOf();
    this.#warn(
      'this release of etcd does not show when a password changes or authentication is switched; the daily full backup stores that, or backup run',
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
    this.#options.onEvent({ kind: 'problem', problem: `Warning: ${problem}` });
  }
}

/**
 * Returns the auth revision and the setting of authentication as one text that can be compared. The
 * defaults are those of a cluster that has never had users.
 */
function stateOf(revision = 1, isEnabled = false): string {
  return `${Math.max(1, revision)} ${isEnabled}`;
}
