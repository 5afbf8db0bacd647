import { expect, it, onTestFinished } from 'vitest';
import { Client } from '../../../src/client/client.js';
import { operation } from '../../../src/client/transactions.js';
import { describeReleases } from '../../support/describe-releases.js';
import { startRealEtcd } from '../../support/real-etcd.js';
import { scaledSeeds } from '../../support/scale.js';
import { seededRandom } from '../../support/seeded-random.js';
import { objectAt } from '../kubernetes-restore/scene.js';
import { commandsFor, ONLY_ORIGIN, output } from '../time/support.js';
import { actionsIn, ON_TERMINAL } from './support.js';

/* A real etcd records neither times nor writers, so nothing shows which revisions belong together. */

const WRITERS = 3;
const WRITES = 24;

/** Each writer has keys of its own in one directory. Returns the keys of each revision. */
async function writeAtRandom(client: Client, seed: number): Promise<Map<number, string[]>> {
  const random = seededRandom(seed);
  const written = new Map<number, string[]>();
  // `revert` takes a key that was deleted twice for a conflict, so a deleted name is not used again.
  const deleted = new Set<string>();
  const unused = (key: string): string => (deleted.has(key) ? unused(`${key}x`) : key);
  for (let step = 0; step < WRITES; step++) {
    const writer = random.integer(WRITERS);
    const names = [['a'], ['b'], ['a', 'b']][random.integer(3)] ?? [];
    const keys = names.map((name) => unused(`/service/db/${writer}${name}`));
    const success = [];
    for (const key of keys) {
      const old = await client.get(key);
      const fields = JSON.parse(old?.value.toString() ?? '{"f0":"","f1":""}');
      const value = JSON.stringify({ ...fields, [`f${random.integer(2)}`]: `v${step}` });
      const isDeletion = old !== undefined && random.integer(5) === 0;
      if (isDeletion) deleted.add(key);
      success.push(isDeletion ? operation.deleteRange({ key }) : operation.put({ key, value }));
    }
    written.set((await client.kv.txn({ success })).header?.revision ?? 0, keys);
  }
  return written;
}

describeReleases('actions without times', ['main', 5], (release) => {
  async function start() {
    const etcd = await startRealEtcd({ release, flags: ['--unsafe-no-fsync'] });
    onTestFinished(() => etcd.stop());
    const client = new Client({ endpoints: [etcd.endpoint] });
    onTestFinished(() => client.close());
    const run = commandsFor(etcd.endpoint);
    const actions = async () => actionsIn(await output(run('history --actions -w=jsonl')));
    return { client, run, actions };
  }

  it.each(scaledSeeds(2))("undo no other writer's change, seed %i", async (seed) => {
    const { client, run, actions } = await start();
    const written = await writeAtRandom(client, seed);
    for (const { command, changes } of (await actions()).toReversed()) {
      const own = written.get(changes[0]?.revision ?? 0);
      const others = async () =>
        (await client.list('/')).filter(({ key }) => !own?.includes(String(key)));
      const before = await others();
      expect(await run(`${command} --yes`), command).toMatchObject({
        exitCode: 0,
        stderr: ONLY_ORIGIN,
      });
      expect(await others(), command).toEqual(before);
    }
    expect(await client.list('/')).toEqual([]);
  });

  it.each(scaledSeeds(2))('lack an undo only if revert refuses it, seed %i', async (seed) => {
    const { client, run, actions } = await start();
    await writeAtRandom(client, seed);
    const text = await output(run('history --actions'));
    for (const { command, taken_back } of await actions()) {
      if (taken_back) continue;
      const stdout = await output(run(`${command} --dry-run --keep-existing`));
      const isRefused = /^0 keys would/m.test(stdout);
      expect(text.includes(`undo: ${command}\n`), `${command}\n${stdout}`).toBe(!isRefused);
    }
  });

  it('have an undo only for the last deletion of a key', async () => {
    const { client, run } = await start();
    for (const value of ['1', '2']) {
      await client.put('/z', value);
      await client.delete('/z');
    }
    expect((await output(run('history --actions'))).match(/revert --rev \d+/g)).toEqual([
      'revert --rev 5',
    ]);
  });

  it('keep the deletions of unrelated objects apart', async () => {
    const { client, actions } = await start();
    const paths = ['configmaps/shop/a', 'configmaps/shop/b'];
    for (const path of paths) await client.put(`/registry/${path}`, objectAt(path, {}));
    for (const path of paths) await client.delete(`/registry/${path}`);
    expect((await actions()).slice(-2).map(({ revisions }) => revisions)).toEqual(['4', '5']);
  });

  it('are folded on a terminal if many look alike, without hiding another change', async () => {
    const { client, run } = await start();
    await client.put('/db/config', '{"ttl":30}');
    for (let count = 0; count < 60; count++) {
      await client.put('/db/status', `{"optime":${count}}`);
      if (count === 30) await client.put('/db/config', '{"ttl":3}');
    }
    const screen = await output(run('history --actions', ON_TERMINAL));
    expect(screen).toContain('ttl: 30 -> 3\n  undo: etcdkit revert --rev 34 ');
    expect(screen).toContain('27 similar actions in revisions 5..31; --fields');
    expect(screen).toContain('62 actions');
    expect(screen.split('\n').length).toBeLessThan(40);
    expect((await output(run('history --actions'))).match(/put {2}revision/g)).toHaveLength(62);
  });
});
