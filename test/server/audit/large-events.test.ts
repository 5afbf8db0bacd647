import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { Client } from '../../../src/client/client.js';
import { startEtcd } from '../../../src/testing.js';
import { tempDir } from '../../support/temp-dir.js';

it('a watch gets large events while the audit log is on', async () => {
  const path = join(await tempDir(), 'audit.log');
  const etcd = await startEtcd({ storage: 'disk', flags: [`--audit-log=${path}`] });
  onTestFinished(() => etcd.stop());
  const client = new Client({ endpoints: [etcd.endpoint] });
  const value = Buffer.alloc(100_000, 'v');

  const watcher = client.watch.watch({ key: Buffer.from('k') });
  await watcher.established;
  await client.kv.put({ key: Buffer.from('k'), value });
  for await (const { events } of watcher) {
    if (events.length === 0) continue;
    expect(events[0]?.kv?.value).toEqual(value);
    break;
  }
  client.close();

  const ends = async () =>
    (await readFile(path, 'utf8'))
      .split('\n')
      .filter((line) => line.includes('"method":"Watch/Watch"') && line.includes('"event":"end"'));
  await expect.poll(ends).toHaveLength(1);
  expect(JSON.parse((await ends())[0] ?? '').response_bytes).toBeGreaterThan(value.length);
});
