import { EMPTY_BYTES, keyText } from '../../base/bytes.js';
import type { KeyRangeSet } from '../../base/key-range-set.js';
import type { CallOptions } from '../../client/caller.js';
import type { Client } from '../../client/client.js';
import { mergePermissions } from '../../member/auth/user-permissions.js';
import { isEtcdError, RpcError } from '../../protocol/proto/errors.js';
import type { Permission } from '../../protocol/proto/gen/authpb/auth.js';

/*
 * A dry run cannot try a write to see whether the server takes it: etcd checks the permission only
 * when it applies the request, which is then in the WAL with its values. So this file works out what
 * reads can show, and keeps a sentence for each question that they leave open.
 */

/** A little below etcd's default limit of 1.5 MiB, which also counts the rest of the request. */
const USUAL_REQUEST_BYTES = 1.5 * 1024 * 1024 - 100;

const OPEN = {
  permission: 'whether the server permits this user to write',
  lease: 'whether this user may write all other keys of a lease, as the server demands',
  size: "whether the server accepts the values above 1.5 MiB, which is etcd's default limit",
};

/** The keys that the user may write. */
type Rights = 'all' | 'unknown' | KeyRangeSet;

export interface CheckedWrite {
  readonly key: Buffer;
  readonly rangeEnd?: Buffer | undefined;
  readonly content?: { readonly value: Buffer; readonly lease: bigint } | undefined;
}

/** Finds out, by reads alone, whether a cluster would refuse the writes of a dry run. */
export class WriteCheck {
  readonly #client: Client;
  readonly #callOptions: (() => CallOptions) | undefined;
  readonly #unchecked = new Set<string>();
  #rights: Promise<Rights> | undefined;

  constructor(client: Client, callOptions?: () => CallOptions) {
    this.#client = client;
    this.#callOptions = callOptions;
  }

  /** The questions that have stayed open so far. Each begins with "whether". */
  get unchecked(): string[] {
    return [...this.#unchecked];
  }

  /** Returns why a put or a deletion would be refused, if that is certain. */
  async refusalOf(write: CheckedWrite): Promise<'denied' | 'too-large' | undefined> {
    const { key, rangeEnd = EMPTY_BYTES, content } = write;
    const bytes = key.length + (content?.value.length ?? 0);
    if (bytes > this.#client.caller.transport.maxSendBytes) return 'too-large';
    const rights = await this.#knownRights();
    if (typeof rights === 'object') {
      if (!rights.covers(keyText(key), keyText(rangeEnd))) return 'denied';
      if (content?.lease) this.#unchecked.add(OPEN.lease);
    } else if (rights !== 'all') this.#unchecked.add(OPEN.permission);
    if (bytes > USUAL_REQUEST_BYTES) this.#unchecked.add(OPEN.size);
    return undefined;
  }

  /** For writes whose keys are not examined. Only a user who may do everything leaves no doubt. */
  async noteAnyWrites(): Promise<void> {
    if ((await this.#administers()) !== true) this.#unchecked.add(OPEN.permission);
  }

  /** Whether it is certain that the user may not do what only root may, such as a defragmentation. */
  async deniesMaintenance(): Promise<boolean> {
    const administers = await this.#administers();
    if (administers === undefined) this.#unchecked.add(OPEN.permission);
    return administers === false;
  }

  #knownRights(): Promise<Rights> {
    this.#rights ??= this.#readRights();
    return this.#rights;
  }

  async #readRights(): Promise<Rights> {
    const administers = await this.#administers();
    if (administers === true) return 'all';
    // etcd logs each question about a user or a role. A login has added such an entry anyway, whereas
    // a client that is known by its certificate or token has left the WAL as it was.
    const { auth, caller } = this.#client;
    if (administers === undefined || caller.userName === undefined) return 'unknown';
    try {
      const permissions: Permission[] = [];
      for (const role of (await auth.userGet(caller.userName, this.#options())).roles)
        permissions.push(...(await auth.roleGet(role, this.#options())).perm);
      return mergePermissions(permissions).write;
    } catch (error) {
      if (error instanceof RpcError) return 'unknown';
      throw error;
    }
  }

  /**
   * Whether the user has the role root, or authentication is off; undefined if the server does not
   * show that. The call that asks for it would be logged. So this asks for the hash of a revision
   * that does not exist: the server first checks for the role, and then refuses without any work.
   */
  async #administers(): Promise<boolean | undefined> {
    try {
      await this.#client.maintenance.hashKv(Number.MAX_SAFE_INTEGER, this.#options());
      return undefined;
    } catch (error) {
      if (isEtcdError(error, 'FutureRev')) return true;
      if (!(error instanceof RpcError)) throw error;
      // etcd 3.4 words this refusal differently from all others, and gives it no code.
      return error.message.endsWith('permission denied') ? false : undefined;
    }
  }

  #options(): CallOptions {
    return { ...this.#callOptions?.(), expected: 'any' };
  }
}
