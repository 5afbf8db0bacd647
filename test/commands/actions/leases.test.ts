import { expect, it } from 'vitest';
import { operation } from '../../../src/client/transactions.js';
import { openPage } from '../past/page.js';
import { output } from '../time/support.js';
import { startScene } from './support.js';

async function leasedScene() {
  const started = await startScene();
  const { client } = started.scene;
  const hold = async (value: string, ...keys: string[]) => {
    const { ID: lease } = await client.lease.grant({ TTL: 6000 });
    for (const key of keys) await client.put(key, value, { lease });
    return lease;
  };
  return { ...started, client, hold };
}

it('a failover has no undo, because revert refuses each step', async () => {
  const { scene, client, hold, run, actions } = await leasedScene();
  const expectRefused = async (obstacles: readonly string[]) => {
    const listed = (await actions('/db/ --prefix')).filter(({ taken_back }) => !taken_back);
    expect(listed.map(({ command, obstacle }) => command ?? obstacle)).toEqual(obstacles);
    for (const { revisions } of listed)
      await output(run(`revert --rev=${revisions} --merge -y`), 7);
    expect(await output(run('history /db/ --prefix --actions'))).not.toContain('etcdkit revert');
  };
  await client.lease.revoke(await hold('pg1', '/db/leader'));
  await expectRefused(['lease-ended']);
  await hold('pg2', '/db/leader');
  await expectRefused(['lease-held', 'lease-held', 'lease-held']);
  const ask = await openPage([scene.endpoint], client);
  const shown = (await ask('actions', { from: '4' })).actions.map(({ takeBack }) => takeBack);
  expect(shown).toEqual(Array(3).fill({ text: 'No undo: held by a live lease.' }));
});

it('a change and a deletion under a lease that lives keep their undo', async () => {
  const { client, hold, pause, run, actions } = await leasedScene();
  const lease = await hold('right', '/db/a', '/db/b');
  pause();
  await client.put('/db/a', 'wrong', { lease });
  pause();
  await client.delete('/db/b');
  for (const { command } of await actions('--last=2')) await output(run(`${command} -y`));
  expect((await client.list('/db/')).map(({ value }) => String(value))).toEqual(['right', 'right']);
});

it('the holders of two leases are two writers, also at the same moment', async () => {
  const { hold, actions } = await leasedScene();
  await hold('pg1', '/db/a', '/db/b');
  await hold('pg2', '/db/c');
  expect((await actions('/db/ --prefix')).map(({ revisions }) => revisions)).toEqual(['4..5', '6']);
});

it('the other keys of an ended lease are named without a command', async () => {
  const { client, hold, run } = await leasedScene();
  await client.lease.revoke(await hold('pg1', '/db/a', '/db/b'));
  const { stderr } = await run('undelete /db/a --without-leases');
  expect(stderr).toContain('- /db/b\nno undo: the lease has ended\n');
});

it('an undo says that its writer is unknown, unless a lease or one revision ties its changes', async () => {
  const { scene, client, hold, pause, run } = await leasedScene();
  const noteFor = async (prefix: string) => {
    const records = await output(run(`history ${prefix} --prefix --actions -w=jsonl`));
    const text = await output(run(`history ${prefix} --prefix --actions`));
    const ask = await openPage([scene.endpoint], client);
    const [newest] = (await ask('actions', { from: '4' })).actions;
    const note = 'several revisions whose writer is unknown';
    return [
      records.includes('"joined_by_time":true'),
      text.includes(note),
      newest?.takeBack.text.includes(note),
    ];
  };
  await hold('pg1', '/db/a', '/db/b');
  expect(await noteFor('/db/')).toEqual([false, false, false]);
  pause();
  await client.kv.txn({ success: ['/one/a', '/one/b'].map((key) => operation.put({ key })) });
  expect(await noteFor('/one/')).toEqual([false, false, false]);
  pause();
  for (const key of ['/app/alice', '/app/bob']) await client.put(key, 'v');
  expect(await noteFor('/app/')).toEqual([true, true, true]);
  const { stderr } = await run('revert /app/bob --rev=7..8 --dry-run');
  expect(stderr).toMatch(/to include it: .*\n.*writer is unknown/);
});
