import { expect, it, onTestFinished } from 'vitest';
import { Client } from '../../../src/client/client.js';
import History from '../../../src/commands/history.js';
import { startEtcd } from '../../support/start-etcd.js';
import { output } from '../time/support.js';
import { screen } from '../wal-view/support.js';
import { ON_TERMINAL, startScene } from './support.js';

it('the table of a key has times, and names a cause only if a WAL shows it', async () => {
  const etcd = await startEtcd({ storage: 'disk', flags: ['--backend-batch-interval=1h'] });
  const client = new Client({ endpoints: [etcd.endpoint] });
  onTestFinished(async () => {
    client.close();
    await etcd.stop();
  });
  const { ID: lease } = await client.lease.grant({ ID: 7n, TTL: 600 });
  await client.put('/db/leader', 'pg1', { lease });
  await client.delete('/db/leader');
  await client.put('/db/leader', 'pg2', { lease });
  await client.kv.deleteRange({ key: Buffer.from('/db/'), rangeEnd: Buffer.from('/db0') });
  await client.put('/db/leader', 'pg3', { lease });
  await client.lease.revoke(lease);
  const deletions = async (source: string) => {
    const text = await screen(History, '/db/leader', '--from', source);
    expect(text).toMatch(/^REVISION +TIME +CHANGE\n.*UTC.*\n +2 .*\d\d:\d\d:\d\d.* created {2}pg1/);
    return text.replace(/0{15}/g, '').match(/was pg.*/g);
  };

  expect(await deletions(etcd.endpoint)).toEqual([1, 2, 3].map((n) => `was pg${n}  had lease 7`));
  // A running member's directory is read as of the database's last commit. A restart makes one.
  await etcd.restart();
  expect(await deletions(etcd.dataDirectory ?? '')).toEqual([
    'was pg1  on request, before lease 7 ended',
    'was pg2  with the prefix /db/',
    'was pg3  lease 7 expired or was revoked',
  ]);
});

it('values stay text, Secrets stay hidden, and --summary shows no value', async () => {
  const { scene, run } = await startScene();
  await scene.put({ 'secrets/shop/db': { data: { password: btoa('hunter2') } } });
  await scene.client.put('/escape', '\u001b[2J');
  await scene.client.put('/lines', 'one\ntwo');
  const shown = (words: string) => output(run(`history ${words}`, ON_TERMINAL));

  for (const words of ['--fields', '--actions', '/escape', '/registry/secrets/shop/db']) {
    const text = await shown(words);
    for (const hidden of ['\u001b', 'hunter2', btoa('hunter2')]) expect(text).not.toContain(hidden);
  }
  expect(await shown('/lines')).toContain('7 bytes\n    +one\n    +two\n');
  expect(await shown('--actions')).toContain('"one\\ntwo"');
  expect(await shown('/lines --summary')).not.toContain('two');
  expect(await shown('/lines --summary --since=1h')).not.toContain('two');
});

it('an action shows the value that it has left', async () => {
  const { scene, run } = await startScene();
  await scene.client.put('/a', 'first');
  await scene.client.put('/a', 'second');
  expect(await output(run('history /a --prefix', ON_TERMINAL))).toContain('second');
});
