import type { Client } from '../../src/client/client.js';
import { prefixRange } from '../../src/client/request-fields.js';
import type { Watcher } from '../../src/client/watcher.js';
import { isEtcdError } from '../../src/protocol/proto/errors.js';
import { SERVICES } from '../../src/protocol/proto/services.js';
import type { Identity } from './pki.js';
import { ROOT_LOGIN, type Site } from './site.js';

const LEASE_SECONDS = 2;
const VALUE = 'v'.repeat(256);

/** What a client needs for one visit to a member, the proxy or the standby. */
export interface Visit {
  readonly site: Site;
  readonly endpoint: string;
  /** No other visit has this key. */
  readonly key: string;
  readonly identity: Identity;
  /** Returns a client with a new connection, which logs in as root and ends with the visit. */
  readonly connect: (password?: string) => Client;
  /** Returns the client that stays connected to the endpoint during the whole run. */
  readonly resident: () => Client;
  /** Counts a connection that `connect` did not make. */
  readonly onConnected: () => void;
  /** Is aborted if the visit takes too long. */
  readonly signal: AbortSignal;
}

/** By their names. A visit rejects unless it gets the answer that it is about. */
export type Visits = Readonly<Record<string, (visit: Visit) => Promise<void>>>;

/** The visits that make calls. */
export const CALLS: Visits = {
  async 'login, write and read'({ connect, key }) {
    const client = connect();
    await client.put(key, VALUE);
    await client.kv.range({ key: Buffer.from(key), serializable: true });
    await client.delete(key);
  },

  async 'wrong password'({ connect }) {
    try {
      await connect(`not ${ROOT_LOGIN.password}`).authenticate();
    } catch (error) {
      if (isEtcdError(error, 'AuthFailed')) return;
      throw error;
    }
    throw new Error('the password was accepted');
  },

  async 'cut in mid-call'({ connect, key, signal }) {
    const client = connect();
    const { ID } = await client.lease.grant({ TTL: LEASE_SECONDS });
    await created(client.watch.watch({ key }, { signal }));
    const calls = Promise.allSettled([
      client.lease.keepAlive(ID)[Symbol.asyncIterator]().next(),
      client.call(SERVICES.lock.lock, { name: Buffer.from('/lock'), lease: ID }),
      client.put(key, VALUE, { lease: ID }),
    ]);
    // The server has read the calls when it answers a later one.
    await client.maintenance.status();
    client.close();
    await calls;
  },

  async 'lease that expires'({ resident, key }) {
    const client = resident();
    const { ID } = await client.lease.grant({ TTL: LEASE_SECONDS });
    try {
      await client.put(key, VALUE, { lease: ID });
      await client.lease.keepAliveOnce(ID);
    } catch (error) {
      // On a busy machine it may expire this early.
      if (!isEtcdError(error, 'LeaseNotFound')) throw error;
    }
  },

  async 'cancelled watch'({ resident, key, signal }) {
    const client = resident();
    const watcher = client.watch.watch({ key }, { signal });
    await created(watcher);
    await client.put(key, VALUE);
    await client.delete(key);
    for await (const { events, error } of watcher) {
      if (error !== undefined) throw error;
      if (events.length > 0) return;
    }
    throw new Error('the watch has had no event');
  },

  async 'compacted watch'({ resident, signal }) {
    const everything = { ...prefixRange('/'), startRevision: 1 };
    for await (const update of resident().watch.watch(everything, { signal })) {
      if (update.compactRevision > 0) return;
      throw update.error ?? new Error('the first revision is not compacted');
    }
    throw new Error('the watch has had no answer');
  },

  async 'unknown path'({ site, endpoint, key, onConnected }) {
    const { status } = await site.http(endpoint, { path: key });
    onConnected();
    if (status !== 404) throw new Error(`status ${status}`);
  },
};

async function created(watcher: Watcher): Promise<void> {
  await watcher.established;
  if (watcher.isOver) throw new Error('the watch was not created');
}
