import { RpcError } from '../../../protocol/proto/errors.js';
import type { Manifest } from '../manifest.js';
import { membersDigest } from '../stored-members.js';
import type { FollowerOptions } from './follower-options.js';
import { CALL_MILLIS, TEMPORARY_CODES } from './users-watch.js';

/** Notices changes of the voting members. No watch has them, and only a snapshot can. */
export class MembersWatch {
  readonly #options: FollowerOptions;
  /**
   * What the cluster listed when a backup had this digest. The two can differ for good: a proxy
   * lists itself, and the database of an old release may have members that are gone.
   */
  #known: { readonly stored: string | undefined; readonly listed: string } | undefined;
  #hasWarned = false;

  constructor(options: FollowerOptions) {
    this.#options = options;
  }

  /** Whether the cluster has other members than a backup; undefined if it does not say. */
  async differFrom({ members_digest: stored }: Manifest): Promise<boolean | undefined> {
    const listed = await this.#read();
    if (listed === undefined) return undefined;
    // For the manifest of an earlier release, only the changes from now on can be noticed.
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
      const problem = `Warning: changes of the members are not noticed: ${error.message}`;
      onEvent({ kind: 'problem', problem });
      return undefined;
    }
  }
}
