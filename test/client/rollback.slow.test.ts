import { describe, expect, it, onTestFinished } from 'vitest';
import MakeMirror from '../../src/commands/make-mirror.js';
import Watch from '../../src/commands/watch.js';
import {
  Client,
  followRange,
  observeLeaders,
  prefixRange,
  RollbackError,
  type Watcher,
  type WatchUpdate,
} from '../../src/index.js';
import { startCluster, startEtcd } from '../../src/testing.js';
import { runCommand } from '../support/run-command.js';
import { startSwitchedLink } from '../support/switched-link.js';
import { until } from '../support/until.js';

function clientOf(endpoint: string): Client {
  const client = new Client({ endpoints: [endpoint] });
  onTestFinished(() => client.close());
  return client;
}

/** Starts a server and applies `KEY=VALUE` (a put) or `KEY` (a deletion). */
async function serverWith(changes: readonly string[], flags: readonly string[] = []) {
  const etcd = await startEtcd({ flags });
  onTestFinished(() => etcd.stop());
  const client = clientOf(etcd.endpoint);
  for (const [key = '', value] of changes.map((change) => change.split('='))) {
    await (value === undefined ? client.delete(key) : client.put(key, value));
  }
  return { endpoint: etcd.endpoint, client };
}

/** Returns a client of the first server, and a function that puts the second in its place. */
async function replaced(before: readonly string[], after: readonly string[], token?: string) {
  // The ids of a cluster and its members follow from these flags, so they survive a restore.
  const flags = (name: string) => [
    '--initial-advertise-peer-urls=http://127.0.0.1:1',
    '--initial-cluster=default=http://127.0.0.1:1',
    `--initial-cluster-token=${name}`,
  ];
  const old = await serverWith(before, flags('same'));
  const restored = await serverWith(after, flags(token ?? 'same'));
  const link = await startSwitchedLink(old.endpoint);
  onTestFinished(() => link.close());
  const restore = (): void => link.switchTo(restored.endpoint);
  return { client: clientOf(link.endpoint), link, old, restored, restore };
}

async function next(watcher: Watcher): Promise<WatchUpdate> {
  return (await watcher[Symbol.asyncIterator]().next()).value;
}

describe('a watch', () => {
  it.each([
    ['a lower revision', ['a=1'], undefined, 'gone back from revision 4 to 2'],
    ['another id', ['a=1', 'a=2', 'a=3', 'a=4'], 'other', 'its id has changed'],
    ['another value', ['a=1', 'a=2', 'a=x', 'a=4'], undefined, 'another history up to revision 4'],
    ['other keys', ['a=1', 'b=1', 'b=2', 'a=4'], undefined, 'another history up to revision 4'],
  ])('ends on a cluster with %s, and delivers nothing from it', async (_, after, token, text) => {
    const { client, restore } = await replaced(['a=1', 'a=2', 'a=3'], after, token);
    const watcher = client.watch.watch({ key: 'a', startRevision: 1 });
    expect((await next(watcher)).events).toHaveLength(3);
    restore();
    const { error, events, canceled } = await next(watcher);
    expect(error).toBeInstanceOf(RollbackError);
    expect([error?.message, events, canceled]).toEqual([expect.stringContaining(text), [], true]);
  });

  it('notices a deletion that was undone', async () => {
    const { client, restore } = await replaced(['a=1', 'a'], ['a=1', 'b=1', 'b=2']);
    const watcher = client.watch.watch({ key: 'a', startRevision: 1 });
    await next(watcher);
    restore();
    expect((await next(watcher)).error).toBeInstanceOf(RollbackError);
  });

  it('continues if the history is the same, even if its last change is compacted', async () => {
    const { client, restore, restored } = await replaced(['a=1', 'b=1'], ['a=1', 'b=1']);
    const watcher = client.watch.watch({ key: 'a', startRevision: 1 });
    await next(watcher);
    await restored.client.kv.compact({ revision: 3 });
    await restored.client.put('a', '2');
    restore();
    expect(String((await next(watcher)).events[0]?.kv?.value)).toBe('2');
  });

  it('does not take a start in the future for a rollback', async () => {
    const { client, restore, restored } = await replaced(['a=1'], ['a=1']);
    const watcher = client.watch.watch({ key: 'a', startRevision: 4 });
    await watcher.established;
    const { header } = watcher;
    restore();
    await until('the watch is created again', () => watcher.header !== header);
    for (const value of ['2', '3']) await restored.client.put('a', value);
    expect(String((await next(watcher)).events[0]?.kv?.value)).toBe('3');
  });

  it('does not take a lagging member for a rollback', async () => {
    const cluster = await startCluster();
    onTestFinished(() => cluster.stop());
    const lagging = cluster.members.findIndex((member) => member !== cluster.leader);
    const link = await startSwitchedLink(cluster.leader?.endpoint ?? '');
    onTestFinished(() => link.close());
    const writer = clientOf(cluster.leader?.endpoint ?? '');
    const watcher = clientOf(link.endpoint).watch.watch({ key: 'a' });
    await watcher.established;
    cluster.isolate(lagging);
    await writer.put('a', '1');
    await next(watcher);
    link.switchTo(cluster.endpoints[lagging]);
    const { header } = watcher;
    await until('the watch is created again', () => watcher.header !== header);
    expect(watcher.header?.revision).toBe(1);
    await writer.put('a', '2');
    cluster.heal();
    expect(String((await next(watcher)).events[0]?.kv?.value)).toBe('2');
  });
});

describe('followRange', () => {
  it.each([
    ['has gone back', ['p/a=1'], ['p/a']],
    ['has passed the old revision', ['p/a=1', 'p/b=1', 'x=1', 'x=2'], ['p/a', 'p/b']],
  ])('yields all keys again if the cluster %s', async (_, after, keys) => {
    const { client, restore } = await replaced(['p/a=1', 'x=1', 'x=2'], after);
    const updates = followRange(client, prefixRange('p/'));
    await updates.next();
    const pending = updates.next();
    // This watch is created after the one of followRange, on the same stream.
    await client.get('x');
    await client.watch.watch({ key: 'x' }).established;
    restore();
    const kvs = keys.map((key) => ({ key: Buffer.from(key) }));
    expect((await pending).value).toMatchObject({ type: 'keys', kvs });
  });

  // A range of few keys is scanned, and one of many is checked with a watch.
  describe.each([2, 60])('after a reconnect, with %i keys', (count) => {
    const keys = Array.from({ length: count }, (_, at) => `p/${at}=1`);

    it.each([
      ['keys', 'a key was written', ['p/0=2', 'x=2']],
      ['events', 'a key came and went', ['p/gone=1', 'p/gone']],
    ])('yields %s if %s before the revision of its read', async (type, _, later) => {
      const { client, restore } = await replaced(
        [...keys, 'x=1', 'x=2'],
        [...keys, ...later, 'p/new=1'],
      );
      const updates = followRange(client, prefixRange('p/'));
      await updates.next();
      const pending = updates.next();
      await client.get('x');
      await client.watch.watch({ key: 'x' }).established;
      restore();
      expect((await pending).value).toMatchObject({ type, revision: count + 4 });
    });
  });

  it('notices a rollback between its read and its watch', async () => {
    const { client, restore } = await replaced(['p/a=1', 'p/a=2'], ['p/a=1']);
    const updates = followRange(client, prefixRange('p/'));
    await updates.next();
    restore();
    expect((await updates.next()).value).toMatchObject({ type: 'keys', revision: 2 });
  });
});

it('observeLeaders yields the leader of a restored cluster', async () => {
  const { client, old, restore } = await replaced(['e/1=old', 'e/1', 'e/2=new'], ['e/1=old']);
  const leaders = observeLeaders(client, 'e');
  const value = async () => String((await leaders.next()).value?.kv.value);
  expect(await value()).toBe('new');
  await old.client.put('e/2', 'newer');
  expect(await value()).toBe('newer');
  restore();
  expect(await value()).toBe('old');
});

it('make-mirror fails and leaves the destination as it is', async () => {
  const { link, restore } = await replaced(['a=1', 'a=2'], ['a=1']);
  const destination = await serverWith([]);
  const result = runCommand(MakeMirror, [`--endpoints=${link.endpoint}`, destination.endpoint]);
  await until('the key is copied', async () => (await destination.client.get('a')) !== undefined);
  restore();
  expect(await result).toMatchObject({ exitCode: 1, stderr: expect.stringContaining('gone back') });
  expect(String((await destination.client.get('a'))?.value)).toBe('2');
});

it('watch says why it ends', async () => {
  const { link, restore } = await replaced([`a=${'x'.repeat(2000)}`, 'a=2'], ['a=1']);
  link.onChunk = (bytes) => {
    if (bytes > 2000) setImmediate(restore);
    return 'pass';
  };
  const { exitCode, stderr } = await runCommand(Watch, [
    `--endpoints=${link.endpoint}`,
    'a',
    '--rev=1',
  ]);
  expect(stderr).toContain('watch was canceled (the cluster has gone back from revision 3 to 2)');
  expect(exitCode).toBe(5);
});
