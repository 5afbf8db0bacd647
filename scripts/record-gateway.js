/**
 * Sends the requests of test/interop/gateway to the JSON gateway of a real etcd, and saves the
 * responses in test/fixtures.
 *
 *     node scripts/record-gateway.js DIRECTORY
 *
 * DIRECTORY must contain `etcd` and `etcdctl` of 3.7.
 */
import { spawnSync } from 'node:child_process';

const [programs] = process.argv.slice(2);
if (programs === undefined) {
  console.error('usage: node scripts/record-gateway.js DIRECTORY');
  process.exit(2);
}
const { status } = spawnSync(
  'npx',
  ['vitest', 'run', 'test/interop/gateway', '--testNamePattern', 'as recorded', '--update'],
  { stdio: 'inherit', env: { ...process.env, ETCDKIT_ETCD_BIN_DIR: programs } },
);
process.exitCode = status ?? 1;
