import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { Client } from '../../src/client/client.js';
import { operation } from '../../src/client/transactions.js';
import { binaryPath } from '../support/binary.js';
import { hasRealEtcd, startRealEtcd } from '../support/real-etcd.js';
import { REAL_ENVIRONMENT, REAL_ETCDCTL } from '../support/real-programs.js';
import { IS_EXHAUSTIVE } from '../support/scale.js';
import { tempDir } from '../support/temp-dir.js';

/** The JSON of 400,000 values is twice as long as a string can be. */
const KEYS = IS_EXHAUSTIVE ? 400_000 : 2_000;
const KEYS_PER_CALL = 100;

async function started(): Promise<string> {
  const etcd = await startRealEtcd({ flags: ['--quota-backend-bytes=8589934592'] });
  onTestFinished(() => etcd.stop());
  return etcd.endpoint;
}

it.skipIf(!hasRealEtcd)(
  "the JSON of many values equals etcdctl's, and is imported again",
  async () => {
    const [source, target, cwd] = [await started(), await started(), await tempDir()];
    const client = new Client({ endpoints: [source] });
    onTestFinished(() => client.close());
    for (let first = 0; first < KEYS; first += KEYS_PER_CALL) {
      const keys = Array.from({ length: KEYS_PER_CALL }, (_, index) => `/k${first + index}`);
      await client.kv.txn({
        success: keys.map((key) => operation.put({ key, value: Buffer.alloc(2000, key) })),
      });
    }
    const script = `
    etcdctl=$1 source=$2 target=$3; shift 3
    all='get / --prefix --command-timeout=30m'
    "$@" $all --endpoints=$source -w json >keys.json
    "$etcdctl" $all --endpoints=$source -w json | cmp - keys.json
    "$@" import keys.json --endpoints=$target --command-timeout=30m
    "$etcdctl" $all --endpoints=$source | cksum
    "$@" $all --endpoints=$target | cksum`;
    const words = [REAL_ETCDCTL, source, target, process.execPath, binaryPath('etcdkit')];
    const { stdout } = await promisify(execFile)(
      'bash',
      ['-eo', 'pipefail', '-c', script, 'bash', ...words],
      { cwd, env: { ...REAL_ENVIRONMENT, PATH: process.env.PATH } },
    );
    const [written, before, after] = stdout.split('\n');
    expect(written).toBe(`${KEYS} keys written`);
    expect(after).toBe(before);
  },
);
