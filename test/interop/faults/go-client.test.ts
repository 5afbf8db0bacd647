import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { execa } from 'execa';
import { beforeAll, describe, expect, it } from 'vitest';
import { CleanupStack } from '../../../src/base/cleanup-stack.js';
import { serveFaults } from '../../../src/testing/fault-server.js';
import { faultRows } from '../../../src/testing/faults.js';
import { binaryPath } from '../../support/binary.js';
import { isRealSince, REAL_ETCD } from '../../support/real-programs.js';
import { makeTempDir } from '../../support/temp-dir.js';
import { HAS_REAL_EVENT, realEvents } from './real-faults.js';

const hasPrograms =
  process.env.ETCDKIT_REQUIRE_PROGRAMS === '1' ||
  (isRealSince(7) && ['go', 'strace'].every((name) => spawnSync(name).error === undefined));
const NOT_ON_REAL_MEMBERS = /^(clock|slow-disk)/;
const RUN_MILLIS = 90_000;
/** So that a busy machine causes no election. */
const TIMING = ['--heartbeat-interval=100', '--election-timeout=1500'];

/** Each scenario of the Go program, with a line that shows that the fault has hit. */
const SCENARIOS = {
  'isolate/follower': 'watch: etcdserver: no leader',
  'partition/follower/leader': 'watch: etcdserver: no leader',
  'expire-leases': 'lease: etcdserver: requested lease not found false -1',
  'clock/9s': 'watch: DELETE k= at 4',
  'expire-tokens': 'etcdserver: invalid auth token',
  stop: 'get: no answer',
  restart: 'stream: Unavailable',
  kill: 'get: no answer',
  compact: 'watch: etcdserver: mvcc: required revision has been compacted true 4',
  disconnect: 'stream: Unavailable',
  blackhole: 'get: no answer\nconnection: READY\nget: no answer',
  'half-open': 'watch: silent',
  'drop-reply': 'put: Unavailable version 1',
  restore: 'get: etcdserver: mvcc: required revision is a future revision',
  reset: 'get: nothing at 3',
  rollback: 'watch: PUT k=1 at 4',
  'slow-disk/300ms': 'slow: true',
};

it('each fault has a scenario, or is a step in one', () => {
  const tried = [...Object.keys(SCENARIOS), 'heal', 'recover', 'checkpoint'];
  const names = (texts: string[]) => texts.map((text) => text.split(/[ /]/)[0]).sort();
  expect(names(tried)).toEqual(names(faultRows().map(([usage]) => usage)));
});

describe.skipIf(!hasPrograms)("etcd's Go client sees the same as on a real etcd", () => {
  let program: string;

  beforeAll(async () => {
    const directory = await makeTempDir();
    program = join(directory.path, 'faults');
    const build = ['build', '-p=1', '-buildvcs=false', '-o', program, './faults'];
    await execa('go', build, { cwd: 'test/e2e/recipes/go', env: { CGO_ENABLED: '0' } });
    return () => directory.remove();
  });

  it.concurrent.for(Object.entries(SCENARIOS))(
    '%s',
    async ([scenario, line], { expect, onTestFinished }) => {
      const cleanups = new CleanupStack();
      onTestFinished(() => cleanups.unwind());
      const flags = scenario.includes('follower')
        ? ['--members=3', `--server-flags=${TIMING}`]
        : [`--auth=${scenario === 'expire-tokens'}`];
      const underExec = (...more: string[]) => {
        const argv = [binaryPath('etcdkit'), 'exec', ...flags, ...more, program, scenario];
        return execa(process.execPath, argv, { timeout: RUN_MILLIS });
      };
      const afterRealEvent = async () => {
        const { variables, faults } = await realEvents(scenario, cleanups);
        const control = await serveFaults({
          async fault(name, ...args) {
            await (faults[name] ?? expect.unreachable(name))(...args);
            return { members: [] };
          },
        });
        cleanups.add(() => control.close());
        const env = { ...variables, ETCDKIT_FAULT_URL: control.url };
        return execa(program, [scenario], { env, timeout: RUN_MILLIS });
      };
      const [ours, ...real] = await Promise.all([
        underExec(),
        ...(NOT_ON_REAL_MEMBERS.test(scenario) ? [] : [underExec(`--etcd=${REAL_ETCD}`)]),
        ...(HAS_REAL_EVENT.test(scenario) ? [afterRealEvent()] : []),
      ]);
      expect(new Set(real.map(({ stdout }) => stdout))).toEqual(new Set([ours.stdout]));
      expect(ours.stdout).toContain(line);
    },
  );
});
