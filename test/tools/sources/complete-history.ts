import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { Client, type ClientOptions } from '../../../src/client/client.js';
import { searchChange } from '../../../src/client/feed/change-search.js';
import { PermissionType } from '../../../src/client/messages.js';
import { prefixRange } from '../../../src/client/request-fields.js';
import { operation } from '../../../src/client/transactions.js';
import { ClusterSource } from '../../../src/tools/sources/cluster-source.js';
import { startSwitchedLink } from '../../support/switched-link.js';

const BIG_VALUE = 'x'.repeat(20_000);

interface Server {
  readonly endpoint: string;
  stop(): Promise<void>;
}

/** Declares the tests that the changes of a cluster are either complete or fail. */
export function testCompleteHistory(start: () => Promise<Server>): void {
  let server: Server;
  let root: Client;

  async function changesOf(prefix: string, options: Partial<ClientOptions> = {}, millis = 20_000) {
    const client = new Client({ endpoints: [server.endpoint], ...options });
    const range = prefixRange(prefix);
    const callOptions = () => ({ timeoutMillis: millis });
    const source = new ClusterSource({ client, name: '', scope: range, callOptions });
    let count = 0;
    try {
      for await (const changes of source.changes({ range })) count += changes.length;
    } finally {
      client.close();
    }
    return count;
  }

  async function linkTo() {
    const link = await startSwitchedLink(server.endpoint);
    onTestFinished(() => link.close());
    return link;
  }

  async function putMany(key: string, count: number, value = ''): Promise<void> {
    for (let done = 0; done < count; done += 50) {
      await Promise.all(Array.from({ length: 50 }, () => root.put(key, value)));
    }
  }

  beforeAll(async () => {
    server = await start();
    root = new Client({ endpoints: [server.endpoint] });
    await putMany('big/a', 50, BIG_VALUE);
    // etcd sends exactly one full response for `full/`, and two responses for `more/`.
    const success = ['full/a', 'more/a'].map((key) => operation.put({ key }));
    for (let done = 0; done < 1000; done += 50) {
      await Promise.all(Array.from({ length: 50 }, () => root.kv.txn({ success })));
    }
    await root.put('more/gone', '');
    await root.delete('more/gone');
    await putMany('other', 150);
  });

  afterAll(async () => {
    root?.close();
    await server?.stop();
  });

  const COUNTS = { 'big/': 50, 'full/': 1000, 'more/': 1002, 'none/': 0 };
  const all = (options?: Partial<ClientOptions>) =>
    Promise.all(Object.keys(COUNTS).map((prefix) => changesOf(prefix, options)));

  it('yields all changes of ranges that did not change last', async () => {
    expect(await all()).toEqual(Object.values(COUNTS));
  });

  it('finds out by reads whether a range has changed, even if the key is gone', async () => {
    const revision = (await root.kv.range({ key: 'other' })).header?.revision ?? 0;
    const search = (prefix: string) =>
      searchChange({
        caller: root.caller,
        callOptions: () => ({}),
        range: prefixRange(prefix),
        after: 900,
        revision,
      });
    const found = await Promise.all(['full/', 'more/gone', 'big/', 'none/'].map(search));
    expect(found).toEqual([1051, 1053, 'unchanged', 'unchanged']);
  });

  it('waits for a link that stands still for a while', async () => {
    const link = await linkTo();
    link.onChunk = (bytes) => {
      if (bytes < 300_000) return 'pass';
      link.onChunk = () => 'pass';
      setTimeout(() => link.resume(), 1200);
      return 'stall';
    };
    expect(await changesOf('big/', { endpoints: [link.endpoint] })).toBe(50);
  });

  it('continues after the link was cut', async () => {
    const link = await linkTo();
    link.onChunk = (bytes) => {
      if (bytes < 300_000) return 'pass';
      link.onChunk = () => 'pass';
      return 'cut';
    };
    expect(await changesOf('big/', { endpoints: [link.endpoint] })).toBe(50);
  });

  it.each(['stall', 'cut'] as const)('fails if the link never gets past a %s', async (action) => {
    const link = await linkTo();
    link.onChunk = (bytes) => (bytes < 300_000 ? 'pass' : action);
    await expect(changesOf('big/', { endpoints: [link.endpoint] }, 1000)).rejects.toThrow(
      'the changes after revision 1 may be incomplete',
    );
  });

  it('yields all changes to a user who may read only their prefix', async () => {
    await root.auth.roleAdd('reader');
    for (const prefix of Object.keys(COUNTS)) {
      const permission = { permType: PermissionType.READ, ...prefixRange(prefix) };
      await root.auth.roleGrantPermission('reader', permission);
    }
    for (const name of ['root', 'reader']) {
      await root.auth.userAdd({ name, password: 'secret' });
      await root.auth.userGrantRole(name, name);
    }
    await root.auth.enable();
    expect(await all({ user: 'reader', password: 'secret' })).toEqual(Object.values(COUNTS));
  });
}
