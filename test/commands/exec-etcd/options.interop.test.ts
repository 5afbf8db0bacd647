import { once } from 'node:events';
import { chmodSync, mkdirSync, readdirSync, readFileSync, symlinkSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { execa } from 'execa';
import { describe, expect, it } from 'vitest';
import { writeCertificates } from '../../../src/testing/credentials.js';
import { startCluster, startEtcd } from '../../../src/testing.js';
import { freePort } from '../../support/loopback.js';
import { asOtherUser, canBeOtherUser, familyOf, listenersOf } from '../../support/other-user.js';
import { startRealEtcd } from '../../support/real-etcd.js';
import { hasRealEtcd, REAL_ETCD, realVersion } from '../../support/real-programs.js';
import { tempDir } from '../../support/temp-dir.js';
import { until } from '../../support/until.js';
import { clientOf, started } from '../../testing/support.js';
import { workplace } from './workplace.js';

const etcd = REAL_ETCD;
const ETCD = `--etcd=${etcd}`;
const PRINT_VERSION = "etcdkit endpoint status -w json | jq -r '.[0].Status.version'";

it.each([
  ['./missing', 'there is no such file'],
  ['no-such-etcd', 'it is not found in $PATH'],
  ['./t', 'it is no executable file'],
  ['./other', 'with --version it prints "etcdctl version: 3.5.0", and not "etcd Version: …"'],
  ['./old', 'it is etcd 3.3.27, and the oldest release that works is 3.4'],
])('exec --etcd %s is refused, and the program does not run', async (program, reason) => {
  const { under, write, temporary } = await workplace();
  write('other', '#!/bin/sh\necho etcdctl version: 3.5.0', 0o755);
  write('old', '#!/bin/sh\necho etcd Version: 3.3.27', 0o755);
  expect(await under([`--etcd=${program}`], 'echo ran')).toMatchObject({
    stdout: '',
    stderr: `Error: cannot run "${program}" as etcd: ${reason}`,
    exitCode: 1,
  });
  expect(readdirSync(temporary)).toEqual([]);
});

describe.skipIf(!hasRealEtcd)('a real etcd as the member', () => {
  it('is named by a variable and found on the path, but gets no settings from there', async () => {
    const { cwd, under } = await workplace({
      ETCDKIT_ETCD: 'some-etcd',
      ETCD_NAME: 'production',
      ETCD_CONFIG_FILE: 'production.yaml',
    });
    symlinkSync(etcd, join(cwd, 'some-etcd'));
    const port = await freePort();
    const { stdout, stderr } = await under(
      [`--port=${port}`],
      `${PRINT_VERSION}; etcdkit member list | cut -d' ' -f3,5; echo $ETCD_NAME`,
    );
    expect(stdout, stderr).toBe(`${realVersion}\nm1, http://127.0.0.1:${port},\nproduction`);
  });

  it('is seeded from keys, from backups and from a data directory', async () => {
    const { under, write } = await workplace();
    write('keys.jsonl', '{"key":"a","value":"1"}\n');
    const made = await under(
      [ETCD, '--seed=keys.jsonl', '--keep-failed=run'],
      'etcdkit put a 2; etcdkit backup run --to backups; etcdkit put a 3; false',
    );
    expect(made.stdout, made.stderr).toMatch(/^OK\n.*\nOK$/s);
    const show = "etcdkit get a -w json | jq -c '.kvs[0] | [(.value | @base64d), .mod_revision]'";
    expect((await under([ETCD, '--seed=backups'], show)).stdout).toBe('["2",3]');
    expect((await under([ETCD, '--seed=run/m1'], show)).stdout).toBe('["3",4]');
  });

  it('refuses by name each fault that cannot act on it', async () => {
    const { under } = await workplace();
    const { stdout, stderr } = await under(
      [ETCD],
      'etcdkit fault clock 1s || echo $?; etcdkit fault slow-disk 1s || echo $?',
    );
    expect(stdout).toBe('1\n1');
    expect(stderr).toMatch(
      /^Error: the fault clock cannot act on a real etcd: .*\nError: the fault slow-disk cannot/,
    );
    const server = await started(startEtcd({ etcd }));
    await expect(server.clock.advance('1s')).rejects.toThrow('clock cannot act on a real etcd');
    expect(() => server.slowDisk(1)).toThrow('slow-disk cannot act on a real etcd');
  });

  it('takes flags, with paths that are relative to the caller', async () => {
    const { cwd, under } = await workplace();
    await writeCertificates(cwd, 'someone');
    const flags = [
      '--cert-file,server.crt',
      '--key-file=server.key',
      '--trusted-ca-file=ca.crt',
      '--client-cert-auth',
      '--max-request-bytes=500',
    ];
    const { stdout, stderr } = await under(
      [ETCD, '--auth', `--server-flags=${flags}`],
      `export ETCDCTL_CACERT=ca.crt ETCDCTL_CERT=client.crt ETCDCTL_KEY=client.key
      etcdkit put a 1; etcdkit fault reset; etcdkit get a; etcdkit put a ${'x'.repeat(600)}`,
    );
    expect(stdout).toBe('OK');
    expect(stderr).toContain('request is too large');
  });

  it.each([
    '--initial-cluster=other=http://127.0.0.1:1',
    '--listen-client-http-urls=http://127.0.0.1:0',
    '--config-file=etcd.yaml',
  ])('refuses %s, which would take it out of the test', async (flag) => {
    await expect(startEtcd({ etcd, flags: [flag] })).rejects.toThrow(flag.split('=')[0]);
  });

  it("starts again on its own directory, but never on that of another cluster's member", async () => {
    const storage = { directory: await tempDir() };
    const first = await started(startEtcd({ etcd, storage }));
    await clientOf(first).put('a', '1');
    await first.stop();
    const second = await started(startEtcd({ etcd, storage }));
    expect(await clientOf(second).get('a')).toMatchObject({ version: 1 });

    const other = await startRealEtcd({ dataDir: await tempDir() });
    await other.terminate();
    await expect(startEtcd({ etcd, storage: { directory: other.dataDir } })).rejects.toThrow(
      '"exec --seed" starts with a copy of its data',
    );
  });

  it('has an id and a port of its own beside many others', async () => {
    const clusters = await Promise.all(
      Array.from({ length: 6 }, () => started(startCluster({ etcd, members: 1 }))),
    );
    const headers = await Promise.all(
      clusters.map(async (each) => (await clientOf(each).put('a', '')).header),
    );
    expect(new Set(headers.map((header) => header?.clusterId)).size).toBe(clusters.length);
    expect(headers.map((header) => header?.revision)).toEqual(clusters.map(() => 2));
  });

  it('keeps the port of a member that is down from other programs', async () => {
    // No connection is made before the kill, because its remains would hold the port too.
    const server = await started(startEtcd({ etcd }));
    await server.kill();
    const port = Number(server.endpoint.split(':')[1]);
    await expect(once(connect(port, '127.0.0.1'), 'connect')).rejects.toThrow('ECONNREFUSED');
    const bind = () =>
      execa('python3', ['-c', `import socket; socket.socket().bind(('127.0.0.1', ${port}))`]);
    await expect(bind()).rejects.toThrow('Address already in use');
    await server.stop();
    await bind();
  });

  it('tells of a member that ends by itself', async () => {
    const { under, write } = await workplace();
    write('wrapper', `#!/bin/sh\necho $$ > "$TMPDIR/../pid"\nexec '${etcd}' "$@"`, 0o755);
    const { stderr } = await under(
      ['--etcd=./wrapper'],
      'kill -9 $(cat pid); until ! etcdkit fault reset; do :; done 2>/dev/null',
    );
    expect(stderr).toMatch(/^Warning: etcd m1 has ended by itself: SIGKILL/);
  });

  it('works below a TMPDIR that is too long for the path of a socket', async () => {
    const long = join(await tempDir(), 'x'.repeat(80));
    mkdirSync(long);
    const { under } = await workplace({ TMPDIR: long });
    const { stdout, stderr } = await under(
      [ETCD, '--members=3'],
      'etcdkit put a 1; ls $TMPDIR/*/d/data',
    );
    expect(stdout, stderr).toBe('OK\nm1\nm2\nm3');
    expect(readdirSync(long)).toEqual([]);
  });

  it.runIf(process.platform === 'linux').each(['SIGKILL', 'SIGTERM'] as const)(
    'leaves no member and no data when exec gets %s',
    async (signal) => {
      const { under, write, temporary } = await workplace();
      // This script stays between exec and etcd.
      write('wrapper', `#!/bin/sh\n'${etcd}' "$@"`, 0o755);
      const running = under(['--etcd=./wrapper', '--members=3'], 'echo $$; exec sleep 60 >&- 2>&-');
      const program = Number(String((await once(running.stdout, 'data'))[0]));
      const family = familyOf(running.pid ?? 0).filter((pid) => pid !== program);
      expect(family.filter((pid) => commandOf(pid).startsWith(etcd))).toHaveLength(3);
      running.kill(signal);
      await until('all have ended', () => family.every((pid) => commandOf(pid) === ''));
      expect(readdirSync(temporary)).toEqual([]);
      if (signal === 'SIGKILL') process.kill(program);
      await running;
    },
  );

  it.runIf(canBeOtherUser).each([
    [0o600, 'refused'],
    [0o644, 'served'],
  ])('with a seed of mode %o, another user is %s', async (mode, outcome) => {
    const { cwd, under, write } = await workplace();
    chmodSync(cwd, 0o755);
    write('keys.jsonl', '{"key":"a","value":"1"}\n', mode);
    const running = under(
      [ETCD, '--members=3', '--seed=keys.jsonl'],
      'echo $ETCDCTL_ENDPOINTS; read _',
    );
    const endpoints = String((await once(running.stdout, 'data'))[0])
      .trim()
      .split(',');
    const { ports } = listenersOf(running.pid ?? 0);
    const ask = `fetch('http://' + process.argv[1] + '/version').then(() => 'served', () => 'refused').then(console.log)`;
    expect(await asOtherUser(ask, endpoints[0] ?? '')).toBe(outcome);
    // The one further port is that for faults. etcd itself has none.
    expect(ports).toHaveLength(endpoints.length + 1);
    running.stdin.end('\n');
    expect((await running).exitCode).toBe(0);
  });
});

/** Empty once the process has ended. */
function commandOf(pid: number): string {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, 'utf8');
  } catch (error) {
    if (['ENOENT', 'ESRCH'].includes((error as NodeJS.ErrnoException).code ?? '')) return '';
    throw error;
  }
}
