import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { execa } from 'execa';
import type { CleanupStack } from '../../../src/base/cleanup-stack.js';
import type { FaultName } from '../../../src/testing.js';
import { CHEAP_HASHES, PATIENT_FLAGS } from '../../support/patience.js';
import { type RealEtcd, type RealEtcdOptions, startRealEtcd } from '../../support/real-etcd.js';
import { REAL_ETCD, REAL_ETCDCTL, REAL_FILES_PROGRAM } from '../../support/real-programs.js';
import { makeTempDir } from '../../support/temp-dir.js';

const TOKEN_SECONDS = 5;
/** etcd looks for expired tokens once a second. */
const TOKEN_GONE_MILLIS = (TOKEN_SECONDS + 3) * 1000;
const SLOW_SYNCS = [
  '-Df',
  '--seccomp-bpf',
  '-o/dev/null',
  '-efdatasync',
  '-einject=fdatasync:delay_enter=300ms',
];

/** A real etcd, and the real things that the faults stand for. */
interface RealScene {
  readonly variables: Readonly<Record<string, string>>;
  readonly faults: { readonly [Name in FaultName]?: (...args: string[]) => unknown };
}

const ctlOf =
  ({ endpoint }: RealEtcd) =>
  async (...argv: string[]) =>
    (await execa(REAL_ETCDCTL, [`--endpoints=${endpoint}`, ...PATIENT_FLAGS, ...argv])).stdout;

/** The scenarios whose faults are made in another way than their real events happen. */
export const HAS_REAL_EVENT = /^(expire-|clock|slow-disk|reset|rollback|restore)/;

export async function realEvents(scenario: string, cleanups: CleanupStack): Promise<RealScene> {
  const directory = await makeTempDir();
  cleanups.add(() => directory.remove());
  const snapshot = join(directory.path, 'snapshot.db');
  let dataDir = join(directory.path, 'data');
  const log = join(dataDir, 'member/wal/0000000000000000-0000000000000000.wal');
  const options: RealEtcdOptions = {
    flags: [`--auth-token-ttl=${TOKEN_SECONDS}`, CHEAP_HASHES],
    program: scenario.startsWith('slow-disk')
      ? ['strace', ...SLOW_SYNCS, `-P${log}`, REAL_ETCD]
      : [REAL_ETCD],
  };
  let etcd = await startRealEtcd({ ...options, dataDir });
  cleanups.add(() => etcd.stop());
  const ctl = ctlOf(etcd);
  const start = async () => {
    etcd = await startRealEtcd({ ...options, dataDir, ports: etcd.ports });
  };
  const hasLogin = scenario === 'expire-tokens';
  if (hasLogin) {
    await ctl('user', 'add', 'root:secret');
    await ctl('auth', 'enable');
  }
  // The client waits for the deletion while real time passes; the disk is slow from the start.
  const byItself = () => {};
  return {
    variables: {
      ETCDCTL_ENDPOINTS: etcd.endpoint,
      ...(hasLogin && { ETCDCTL_USER: 'root', ETCDCTL_PASSWORD: 'secret' }),
    },
    faults: {
      'expire-leases': byItself,
      clock: byItself,
      'slow-disk': byItself,
      'expire-tokens': () => sleep(TOKEN_GONE_MILLIS),
      reset: () => ctl('del', '--prefix', ''),
      rollback: () => ctl('put', 'k', '1'),
      checkpoint: () => ctl('snapshot', 'save', snapshot),
      async restore() {
        await etcd.kill();
        dataDir = join(directory.path, 'restored');
        const peer = `http://127.0.0.1:${etcd.ports.peer}`;
        const member = [
          '--name=real',
          `--initial-cluster=real=${peer}`,
          `--initial-advertise-peer-urls=${peer}`,
        ];
        await execa(REAL_FILES_PROGRAM, [
          'snapshot',
          'restore',
          snapshot,
          `--data-dir=${dataDir}`,
          ...member,
        ]);
        await start();
      },
    },
  };
}
