import { afterAll, afterEach, beforeAll, expect, it, vi } from 'vitest';
import { nodeFs } from '../../src/base/platform/files/node-fs.js';
import { Client } from '../../src/client/client.js';
import WalGrep from '../../src/commands/wal/grep.js';
import { openKeyspace } from '../../src/storage/offline/keyspace.js';
import { LogReader } from '../../src/storage/offline/log-reader.js';
import type { TestEtcd } from '../../src/testing.js';
import { withDatabase } from '../../src/tools/files/database/database.js';
import { runCommand } from '../support/run-command.js';
import { startEtcd } from '../support/start-etcd.js';
import { until } from '../support/until.js';

const OTHERS = 50;
let etcd: TestEtcd;
let last = 0;

beforeAll(async () => {
  etcd = await startEtcd({ storage: 'disk' });
  const client = new Client({ endpoints: [etcd.endpoint] });
  const put = (key: string, value: string) =>
    client.kv.put({ key: Buffer.from(key), value: Buffer.from(value) });
  await put('/wanted', 'needle 1');
  for (let at = 0; at < OTHERS; at++) await put(`/other/${at}`, 'hay');
  last = (await put('/wanted', 'needle 2')).header?.revision ?? 0;
  client.close();
  // While the database lags, a further pass over the log finds out what is committed.
  await until('the database has the last write', async () => {
    const stored = await withDatabase(nodeFs, etcd.dataDirectory as string, openKeyspace);
    return stored.currentRevision === last;
  });
});
afterAll(() => etcd.stop());
afterEach(() => vi.restoreAllMocks());

it.each([
  [() => '/wanted', 2],
  [() => '--value=needle', 2],
  [() => `--rev=${last}`, 1],
])('wal grep visits other entries only to work out the outcomes (%#)', async (word, found) => {
  const { entries } = LogReader.prototype;
  let visits = 0;
  vi.spyOn(LogReader.prototype, 'entries').mockImplementation(function (
    this: LogReader,
    take,
    range,
  ) {
    const counting: typeof take = (entry) => {
      if (entry.data.includes('/other/')) visits++;
      return take(entry);
    };
    return entries.call(this, counting, range);
  });
  const words = [word(), `--from=${etcd.dataDirectory}`, '-w=json'];
  const { stdout, exitCode } = await runCommand(WalGrep, words, { program: 'etcdkit' });
  expect([exitCode, stdout.match(/"revision"/g)?.length, visits]).toEqual([0, found, OTHERS]);
});
