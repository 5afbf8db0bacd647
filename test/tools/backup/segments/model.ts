import { crc32c } from '../../../../src/base/crc32c.js';
import type { Random } from '../../../../src/base/platform/random/random.js';
import type { Client } from '../../../../src/client/client.js';
import {
  DeleteRangeRequest,
  PutRequest,
  type RequestOp,
} from '../../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import type { Row } from '../../../../src/storage/backend/backend.js';
import { keyRow } from '../../files/support.js';

const KEYS = 40;

interface ModelKey {
  readonly create: number;
  readonly version: number;
  readonly lease: bigint;
}

interface ModelRow {
  readonly revision: number;
  readonly key: string;
  readonly isTombstone: boolean;
  readonly row: Row;
}

/** Writes to a cluster, and remembers the rows that etcd must have stored for these writes. */
export class Model {
  readonly #client: Client;
  readonly #random: Random;
  readonly #keys = new Map<string, ModelKey>();
  readonly #rows: ModelRow[] = [];
  readonly #leases: bigint[] = [];
  revision = 1;

  constructor(client: Client, random: Random) {
    this.#client = client;
    this.#random = random;
  }

  async step(): Promise<void> {
    const choice = this.#random.integer(10);
    if (choice < 5) await this.#put();
    else if (choice < 6) await this.#deleteRange();
    else if (choice < 8) await this.#txn();
    else if (choice < 9) await this.#leasedPut();
    else await this.#revoke();
  }

  /** Returns the HashKV at `revision` of a member that has compacted up to `compactRevision`. */
  hash(revision: number, compactRevision: number): number {
    const rows = this.#rows.filter((row) => row.revision <= revision);
    const latest = new Map(rows.map((row) => [row.key, row]));
    let crc = crc32c(Buffer.from('key'));
    for (const row of rows) {
      const isVisible = latest.get(row.key) === row && !row.isTombstone;
      if (row.revision <= compactRevision && !isVisible) continue;
      crc = crc32c(row.row[1], crc32c(row.row[0], crc));
    }
    return crc;
  }

  async #put(): Promise<void> {
    const [key, value] = [this.#anyKey(), this.#anyValue()];
    const { header } = await this.#client.kv.put({ key: Buffer.from(key), value });
    this.#begin(header?.revision);
    this.#stored(key, value, 0, 0n);
  }

  async #deleteRange(): Promise<void> {
    const key = this.#anyKey();
    const rangeEnd = Buffer.from(`${key.slice(0, -1)}~`);
    const { header, deleted } = await this.#client.kv.deleteRange({
      key: Buffer.from(key),
      rangeEnd,
    });
    if (deleted === 0) return;
    this.#begin(header?.revision);
    this.#deleted(
      this.#existing().filter((name) => name >= key && name < rangeEnd.toString()),
      0,
    );
  }

  async #txn(): Promise<void> {
    const names = new Set(
      Array.from({ length: 1 + this.#random.integer(6) }, () => this.#anyKey()),
    );
    const success: RequestOp[] = [];
    const apply: ((sub: number) => number)[] = [];
    for (const name of names) {
      const key = Buffer.from(name);
      if (this.#random.integer(3) === 0) {
        success.push({
          request: { $case: 'requestDeleteRange', value: DeleteRangeRequest.create({ key }) },
        });
        apply.push((sub) => this.#deleted(this.#keys.has(name) ? [name] : [], sub));
        continue;
      }
      const value = this.#anyValue();
      success.push({ request: { $case: 'requestPut', value: PutRequest.create({ key, value }) } });
      apply.push((sub) => this.#stored(name, value, sub, 0n));
    }
    const { header } = await this.#client.kv.txn({ success });
    if (header?.revision === this.revision) return;
    this.#begin(header?.revision);
    let sub = 0;
    for (const change of apply) sub = change(sub);
  }

  async #leasedPut(): Promise<void> {
    const { ID: lease } = await this.#client.lease.grant({ TTL: 600 + this.#random.integer(600) });
    this.#leases.push(lease);
    for (let count = this.#random.integer(3); count >= 0; count--) {
      const [key, value] = [this.#anyKey(), this.#anyValue()];
      const { header } = await this.#client.kv.put({ key: Buffer.from(key), value, lease });
      this.#begin(header?.revision);
      this.#stored(key, value, 0, lease);
    }
  }

  async #revoke(): Promise<void> {
    const lease = this.#leases.shift();
    if (lease === undefined) return;
    const { header } = await this.#client.lease.revoke(lease);
    const names = this.#existing().filter((name) => this.#keys.get(name)?.lease === lease);
    if (names.length === 0) return;
    this.#begin(header?.revision);
    this.#deleted(names, 0);
  }

  #begin(revision: number | undefined): void {
    if (revision !== this.revision + 1) {
      throw new Error(`revision ${revision} follows ${this.revision}`);
    }
    this.revision = revision;
  }

  #stored(key: string, value: Buffer, sub: number, lease: bigint): number {
    const { create, version } = this.#keys.get(key) ?? { create: this.revision, version: 0 };
    this.#keys.set(key, { create, version: version + 1, lease });
    const change = { main: this.revision, sub, key, value, create, version: version + 1, lease };
    this.#rows.push({ revision: this.revision, key, isTombstone: false, row: keyRow(change) });
    return sub + 1;
  }

  #deleted(names: readonly string[], first: number): number {
    let sub = first;
    for (const key of names) {
      this.#keys.delete(key);
      const row = keyRow({ main: this.revision, sub: sub++, key });
      this.#rows.push({ revision: this.revision, key, isTombstone: true, row });
    }
    return sub;
  }

  #existing(): string[] {
    return [...this.#keys.keys()].sort();
  }

  #anyKey(): string {
    return `/${this.#random.integer(4)}/${10 + this.#random.integer(KEYS)}`;
  }

  #anyValue(): Buffer {
    return this.#random.bytes(1 + this.#random.integer(200));
  }
}
