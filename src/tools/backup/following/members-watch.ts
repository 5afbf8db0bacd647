import { RpcError } from '../../../protocol/proto/errors.js';
import { membersDigest } from '../../files/snapshot-restore/stored-members.js';
import type { Manifest } from '../manifest.js';
import type { FollowerOptions } from './follower-options.js';
import { CALL_MILLIS, TEMPORARY_CODES } from './users-watch.js';

/**
 * Notices that the voting members of the cluster differ from those in a full backup. A watch does
 * not report such changes, so the backup follower polls with this class, and then makes a new full
 * backup.
 */
export class MembersWatch {
  readonly #options: FollowerOptions;
  /**
   * Two hashes of members: the one in a backup's manifest, and that of the list which the cluster
   * returned when the backup was made. They can differ without any change of members, because a
   * proxy lists only itself, and the database of an old etcd release may still have members that
   * were removed. So the cluster also counts as unchanged while it returns that same list.
   */
  #known: { readonly stored: string | undefined; readonly listed: string } | undefined;
  #hasWarned = false;

  constructor(options: FollowerOptions) {
    this.#options = options;
  }

  /**
   * Whether the cluster has other members than a backup; undefined if its members cannot be listed.
   */
  async differFrom({ members_digest: stored }: Manifest): Promise<boolean | undefined> {
    const listed = await this.#read();
    if (listed === undefined) return undefined;
    // For the manifest of an earlier etcdkit release, only the changes from now on can be noticed.
    if (stored === undefined) this.#known ??= { stored, listed };
    const isKnown =
      this.#known?.listed === listed && (stored ?? this.#known.stored) === this.#known.stored;
    return listed !== stored && !isKnown;
  }

  /** Makes a full backup, and remembers which members it has. */
  async during(backUp: () => Promise<Manifest>): Promise<Manifest> {
    const listed = await this.#read();
    const manifest = await backUp();
    this.#known = listed === undefined ? undefined : { stored: manifest.members_digest, listed };
    return manifest;
  }

  async #read(): Promise<string | undefined> {
    const { client, onEvent } = this.#options;
    try {
      const limit = { timeoutMillis: CALL_MILLIS, expected: 'any' } as const;
      const { members } = await client.cluster.memberList(false, limit);
      const voters = members.filter(({ isLearner }) => !isLearner);
      return membersDigest(voters.map(({ name, peerURLs }) => ({ name, peerUrls: peerURLs })));
    } catch (error) {
      if (!(error instanceof RpcError)) throw error;
      if (TEMPORARY_CODES.includes(error.code) || this.#hasWarned) return undefined;
      this.#hasWarned = true;
      const problem = `Warning: membership changes cannot be detected: ${error.message}`;
      onEvent({ kind: 'problem', problem });
      return undefined;
    }
  }
}
