import { execFileSync, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { chownSync, copyFileSync, existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { expect, it, onTestFinished } from 'vitest';
import { freePort } from '../../support/loopback.js';
import { hasPatroni, POSTGRES_PROGRAMS } from '../../support/patroni-programs.js';
import { type RealEtcd, startRealEtcd } from '../../support/real-etcd.js';
import { realRelease } from '../../support/real-programs.js';
import { tempDir } from '../../support/temp-dir.js';
import { until } from '../../support/until.js';
import { followGuide, RECORDING } from './questions.js';

/** Every local user can reach the ports, and whoever configures PostgreSQL can run programs. */
const PASSWORD = randomUUID();
/** For `initdb`, a base backup, or the end of a lease of 30 s, on a busy machine. */
const STEP_MILLIS = 180_000;
/** PostgreSQL refuses to run as root, who therefore runs it as `nobody`. */
const ACCOUNT = process.getuid?.() === 0 ? { uid: 65534, gid: 65534 } : undefined;

/** Debian's own etcd. Patroni 3.0 lists the members before it logs in, which 3.5.30 refuses. */
const release = realRelease(4);

const connection = ({ endpoint }: RealEtcd, username: string) => ({
  scope: 'shop',
  etcd3: { hosts: endpoint, username, password: PASSWORD },
});

/** Starts Patroni with its PostgreSQL. Returns the function that ends both, as a crash does. */
async function startNode(name: string, etcd: RealEtcd): Promise<() => Promise<void>> {
  const directory = await tempDir();
  if (ACCOUNT) chownSync(directory, ACCOUNT.uid, ACCOUNT.gid);
  const address = async () => {
    const listen = `127.0.0.1:${await freePort()}`;
    return { listen, connect_address: listen };
  };
  const settings = {
    ...connection(etcd, 'patroni'),
    name,
    log: { level: 'ERROR' },
    watchdog: { mode: 'off' },
    restapi: { ...(await address()), authentication: { username: 'patroni', password: PASSWORD } },
    bootstrap: { dcs: { ttl: 30, loop_wait: 2 }, initdb: ['no-sync', { auth: 'scram-sha-256' }] },
    postgresql: {
      ...(await address()),
      bin_dir: POSTGRES_PROGRAMS,
      data_dir: join(directory, 'data'),
      pgpass: join(directory, 'pgpass'),
      basebackup: [{ checkpoint: 'fast' }, 'no-sync'],
      authentication: {
        superuser: { username: 'postgres', password: PASSWORD },
        replication: { username: 'copy', password: PASSWORD },
      },
      parameters: { unix_socket_directories: '', fsync: 'off', log_min_messages: 'panic' },
    },
  };
  writeFileSync(join(directory, 'patroni.yml'), JSON.stringify(settings));
  const patroni = spawn('patroni', ['patroni.yml'], {
    ...ACCOUNT,
    cwd: directory,
    env: { PATH: process.env.PATH, HOME: directory },
    stdio: ['ignore', 'ignore', 'inherit'],
  });
  const exited = once(patroni, 'exit');
  const pidFile = join(directory, 'data/postmaster.pid');
  const crash = async (): Promise<void> => {
    patroni.kill('SIGKILL');
    await exited;
    if (!existsSync(pidFile)) return;
    process.kill(Number.parseInt(readFileSync(pidFile, 'utf8'), 10), 'SIGQUIT');
    await until('PostgreSQL has ended', () => !existsSync(pidFile));
  };
  onTestFinished(crash);
  return crash;
}

it.skipIf(!hasPatroni || release === undefined)(
  'the debugging guide explains a failover of Patroni on etcd',
  { timeout: 4 * STEP_MILLIS },
  async () => {
    const directory = await tempDir();
    const etcd = await startRealEtcd({ release, dataDir: join(directory, 'data') });
    onTestFinished(() => etcd.stop());
    for (const user of ['root', 'patroni', 'alice']) {
      etcd.ctl(['user', 'add', `${user}:${PASSWORD}`]);
      etcd.ctl(['user', 'grant-role', user, 'root']);
    }
    etcd.ctl(['auth', 'enable']);
    const get = (key: string, ...flags: string[]) =>
      etcd.ctl(['get', `/service/shop/${key}`, `--user=root:${PASSWORD}`, ...flags]).toString();
    const untilWritten = (key: string, text: string) =>
      until(`${key} has ${text}`, () => get(key).includes(text), STEP_MILLIS);
    /** Returns the revision and the lease of the leader key, as etcd reports them. */
    const leaderKey = () => {
      const json = get('leader', '-w=json');
      const [, revision, lease = ''] = /"mod_revision":(\d+).*"lease":(\d+)/.exec(json) ?? [];
      return { revision, lease: BigInt(lease).toString(16).padStart(16, '0') };
    };

    const crashFirst = await startNode('pg1', etcd);
    await untilWritten('leader', 'pg1');
    const first = leaderKey();
    const crashSecond = await startNode('pg2', etcd);
    await untilWritten('members/pg2', '"state":"running"');
    const ofAlice = join(directory, 'alice.yml');
    writeFileSync(ofAlice, JSON.stringify(connection(etcd, 'alice')));
    await execa('patronictl', ['-c', ofAlice, 'edit-config', '-q', '--force', '-s', 'loop_wait=5']);
    await crashFirst();
    await untilWritten('members/pg2', '"timeline":2');
    const second = leaderKey();
    await crashSecond();
    await etcd.kill();

    const archive = join(directory, 'etcd.tar.gz');
    execFileSync('tar', ['--sparse', '--exclude=*.tmp', '-czf', archive, '-C', directory, 'data']);
    if (process.env.ETCDKIT_RECORD) copyFileSync(archive, RECORDING);
    const [leaders] = await followGuide(archive);
    expect(leaders).toMatch(new RegExp(` ${first.revision} .* pg1 +lease ${first.lease}`));
    expect(leaders).toContain(`lease ${first.lease} expired`);
    expect(leaders).toMatch(new RegExp(` ${second.revision} .* pg2 +lease ${second.lease}`));
  },
);
