import { type KeyText, keyText } from '../../../base/bytes.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import { MAX_KEYS } from '../../../member/replay/outcomes/known-keys.js';
import { isUnusable, type StoredFacts } from '../../../member/replay/outcomes/stored-facts.js';
import { leaseOf } from '../../../protocol/proto/hot/key-value.js';
import {
  encodeRevisionKey,
  isTombstoneKey,
  mainRevisionOf,
} from '../../../storage/mvcc/revision-key.js';
import type { Database } from '../../../storage/offline/database.js';
import { type Keyspace, openKeyspace } from '../../../storage/offline/keyspace.js';
import { openDatabase } from '../../files/database/database.js';

interface LeasedKey {
  readonly key: KeyText;
  /** Undefined if the key still has the lease at the database's last revision. */
  readonly deletedAt: number | undefined;
}

export type KeysByLease = ReadonlyMap<bigint, readonly LeasedKey[]>;

/** Reads from a member's database which keys leases had, also if their puts have left the WAL. */
export class StoredLeaseKeys {
  /** Why an answer was empty or incomplete. */
  problem: string | undefined;
  readonly #fs: Fs;
  readonly #facts: StoredFacts;
  #database: Database | undefined;
  #keyspace: Keyspace | undefined;

  constructor(fs: Fs, facts: StoredFacts) {
    this.#fs = fs;
    this.#facts = facts;
  }

  /** Returns the keys of a revision that only deleted keys; none if the database lacks it. */
  async deletedAt(revision: number): Promise<KeyText[]> {
    const found = await this.#read(async ({ bucket, userKeyOf, compactRevision }) => {
      const keys: KeyText[] = [];
      if (revision <= compactRevision) return keys;
      for (;;) {
        const rowKey = encodeRevisionKey(revision, keys.length, true);
        const row = await bucket?.get(rowKey);
        if (row === undefined) return keys;
        keys.push(keyText(userKeyOf([rowKey, row])));
      }
    });
    return found ?? [];
  }

  /** Returns the keys that have some leases, or had them at their deletion. It reads every row. */
  async keysOf(leases: ReadonlySet<bigint>): Promise<KeysByLease> {
    const found = new Map<bigint, LeasedKey[]>([...leases].map((lease) => [lease, []]));
    await this.#read(async ({ bucket, userKeyOf }) => {
      const live = new Map<KeyText, bigint>();
      let deletions = 0;
      for await (const rows of bucket?.rows({ reuses: true, blocks: true }) ?? []) {
        for (const row of rows) {
          const [key, revision] = [keyText(userKeyOf(row)), mainRevisionOf(row[0])];
          // A running member has gone on since its facts were read.
          if (revision > this.#facts.revision) break;
          const [before, lease] = [live.get(key), leaseOf(row[1])];
          live.delete(key);
          if (before !== undefined && isTombstoneKey(row[0])) {
            found.get(before)?.push({ key, deletedAt: revision });
            deletions++;
          }
          if (lease === 0n || !leases.has(lease)) continue;
          if (live.size + deletions < MAX_KEYS) live.set(key, lease);
          else this.problem = 'there are too many';
        }
      }
      for (const [key, lease] of live) found.get(lease)?.push({ key, deletedAt: undefined });
    });
    return found;
  }

  async close(): Promise<void> {
    await this.#database?.close();
    this.#database = undefined;
    this.#keyspace = undefined;
  }

  async #read<Result>(read: (keyspace: Keyspace) => Promise<Result>): Promise<Result | undefined> {
    try {
      // A running etcd reuses the pages of the state that was opened.
      if (await this.#database?.isChanged()) await this.close();
      this.#database ??= await openDatabase(this.#fs, this.#facts.path);
      this.#keyspace ??= await openKeyspace(this.#database);
      return await read(this.#keyspace);
    } catch (error) {
      if (!isUnusable(error)) throw error;
      this.problem = error.message;
      return undefined;
    }
  }
}
