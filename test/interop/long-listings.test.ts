import { constants } from 'node:buffer';
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../src/client/client.js';
import { binaryPath } from '../support/binary.js';
import { hasRealEtcd, startRealEtcd } from '../support/real-etcd.js';
import { IS_EXHAUSTIVE } from '../support/scale.js';
import { makeTempDir, type TempDir } from '../support/temp-dir.js';

const VALUE_BYTES = 1_000_000;
const KEYS = IS_EXHAUSTIVE ? Math.ceil(constants.MAX_STRING_LENGTH / VALUE_BYTES) + 1 : 3;

describe.skipIf(!hasRealEtcd)('a listing of large values is complete', () => {
  let etcd: Awaited<ReturnType<typeof startRealEtcd>>;
  let root: TempDir;

  /** Returns the output of a shell command, in which `kit` is the program. */
  async function shell(command: string): Promise<string> {
    const env = {
      PATH: process.env.PATH,
      ETCDCTL_ENDPOINTS: etcd.endpoint,
      NODE: process.execPath,
      KIT: binaryPath('etcdkit'),
    };
    const script = `kit() { "$NODE" "$KIT" "$@"; }; ${command}`;
    return (
      await promisify(execFile)('bash', ['-o', 'pipefail', '-c', script], { cwd: root.path, env })
    ).stdout;
  }

  beforeAll(async () => {
    [etcd, root] = await Promise.all([startRealEtcd(), makeTempDir()]);
    const client = new Client({ endpoints: [etcd.endpoint] });
    const value = Buffer.alloc(VALUE_BYTES, 'a');
    for (let index = 0; index < KEYS; index++) await client.kv.put({ key: `/k${index}`, value });
    client.close();
    await shell('kit snapshot save s.db');
  });

  afterAll(() => Promise.all([etcd.stop(), root.remove()]));

  it.each([
    'history /k s.db --prefix -w jsonl',
    'diff s.db@1 s.db -w jsonl || [ $? = 1 ]',
    'dump-db iterate-bucket s.db key',
  ])('%s', async (command) => {
    expect(Number(await shell(`{ kit ${command}; } | wc -c`))).toBeGreaterThan(KEYS * VALUE_BYTES);
  });
});
