import { expect } from 'vitest';
import { prefixRange } from '../../../src/base/key-range.js';
import type { Random } from '../../../src/base/platform/random/random.js';
import type { Client } from '../../../src/client/client.js';
import { compare, operation } from '../../../src/client/transactions.js';
import { jsonObject } from '../../support/kubernetes-objects.js';

/* Sends random requests to a member, and keeps the model: what each of its revisions must be. */

export interface Version {
  readonly key: string;
  readonly value: string;
  readonly created: number;
  readonly revision: number;
  readonly lease: bigint;
}

export interface Change {
  readonly key: string;
  readonly revision: number;
  /** Undefined for a deletion. */
  readonly value: string | undefined;
}

type State = ReadonlyMap<string, Version>;

const PLAIN_KEYS = ['/app/a', '/app/b', '/app/c', '/app/d/1', '/app/d/2', '/other'];
const OBJECTS: Record<string, [apiVersion: string, kind: string]> = {
  '/registry/deployments/shop/web': ['apps/v1', 'Deployment'],
  '/registry/deployments/shop/cart': ['apps/v1', 'Deployment'],
  '/registry/deployments/lab/web': ['apps/v1', 'Deployment'],
  '/registry/configmaps/shop/web': ['v1', 'ConfigMap'],
};
const KEYS = [...PLAIN_KEYS, ...Object.keys(OBJECTS)];
const STEPS = [
  'put',
  'put',
  'put',
  'nested',
  'nested',
  'failing',
  'delete',
  'range',
  'lease',
  'revoke',
];

export class Life {
  /** By revision. */
  readonly states: State[] = [new Map(), new Map()];
  readonly changes: Change[] = [];
  readonly leases = new Set<bigint>();
  /** The revisions that nested transactions have made. */
  readonly nested: number[] = [];
  compacted = 0;
  readonly #random: Random;
  #count = 0;

  constructor(random: Random) {
    this.#random = random;
  }

  get revision(): number {
    return this.states.length - 1;
  }

  at(revision: number): Version[] {
    return [...(this.states[revision]?.values() ?? [])].sort((a, b) => (a.key < b.key ? -1 : 1));
  }

  pick<T>(items: readonly T[]): T {
    return items[this.#random.integer(items.length)] as T;
  }

  async goOn(client: Client, steps: number): Promise<void> {
    for (let left = steps; left > 0; left--) await this.step(client, this.pick(STEPS));
  }

  /** Writes each key, in an order that is not that of their names. */
  async putAll(client: Client): Promise<void> {
    for (const key of KEYS.toReversed()) await this.step(client, 'put', key);
  }

  async compact({ kv }: Client): Promise<void> {
    this.compacted = this.revision - this.pick([1, 2, 4]);
    await kv.compact({ revision: this.compacted, physical: true });
  }

  /** @param named the key. With any name, `lease` takes a lock. */
  async step({ kv, lease }: Client, kind: string, named?: string): Promise<void> {
    const key = named ?? this.pick(kind === 'put' ? KEYS : PLAIN_KEYS);
    const present = this.at(this.revision);
    const doomed = (isDoomed: (each: Version) => boolean) =>
      present.filter(isDoomed).map((each) => ({ key: each.key }));
    if (kind === 'put') {
      const put = this.#put(key);
      this.#commit(await kv.put(put), [put]);
    } else if (kind === 'lease') {
      const id = BigInt(++this.#count);
      const lock = `/lock/${id.toString(16)}`;
      const put = { ...this.#put(named === undefined ? this.pick([key, lock]) : lock), lease: id };
      await lease.grant({ ID: put.lease, TTL: 3600 });
      this.leases.add(put.lease);
      this.#commit(await kv.put(put), [put]);
    } else if (kind === 'revoke') {
      const [id] = this.leases;
      if (id === undefined) return;
      this.leases.delete(id);
      this.#commit(
        await lease.revoke(id),
        doomed((each) => each.lease === id),
      );
    } else if (kind === 'delete' || kind === 'range') {
      const start = kind === 'range' ? '/app/d/' : this.pick(KEYS);
      const response = await kv.deleteRange(prefixRange(Buffer.from(start)));
      this.#commit(
        response,
        doomed((each) => each.key.startsWith(start)),
      );
    } else if (kind === 'failing') {
      const success = [operation.put(this.#put(key))];
      this.#commit(await kv.txn({ compare: [compare(key, 'version', '=', 999)], success }), []);
    } else {
      await this.#nested(kv);
    }
  }

  /** Like a revert: each key has a condition of its own. The first one holds. */
  async #nested(kv: Client['kv']): Promise<void> {
    const keys = [...new Set([1, 2, 3].map(() => this.pick(PLAIN_KEYS)))];
    const parts = keys.map((key, at) => {
      const holds = at === 0 || this.pick([true, false]);
      const revision = holds ? (this.states.at(-1)?.get(key)?.revision ?? 0) : 1;
      const [ifHeld, ifFailed] = [this.#put(key), this.pick([this.#put(key), undefined])];
      const request = operation.txn({
        compare: [compare(key, 'modRevision', '=', revision)],
        success: [operation.put(ifHeld)],
        failure: ifFailed ? [operation.put(ifFailed)] : [],
      });
      return { request, made: holds ? ifHeld : ifFailed };
    });
    const response = await kv.txn({ success: parts.map(({ request }) => request) });
    this.#commit(
      response,
      parts.flatMap(({ made }) => made ?? []),
    );
    this.nested.push(this.revision);
  }

  #put(key: string): { key: string; value: string } {
    const token = `token${++this.#count}x`;
    const type = OBJECTS[key];
    if (type === undefined) return { key, value: token };
    const [namespace, name] = key.split('/').slice(-2);
    const metadata = { name, namespace, uid: key, labels: { token } };
    return { key, value: jsonObject(...type, { metadata }) };
  }

  #commit(
    { header }: { readonly header?: { readonly revision: number } | undefined },
    writes: readonly { key: string; value?: string; lease?: bigint }[],
  ): void {
    const state = new Map(this.states.at(-1));
    const revision = this.revision + 1;
    for (const { key, value, lease = 0n } of writes) {
      const created = state.get(key)?.created ?? revision;
      if (value === undefined) state.delete(key);
      else state.set(key, { key, value, created, revision, lease });
      this.changes.push({ key, revision, value });
    }
    if (writes.length > 0) this.states.push(state);
    expect(header?.revision).toBe(this.revision);
  }
}
