import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { chmod, chown, copyFile, mkdir, writeFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { execa } from 'execa';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { startEtcd } from '../../../src/testing.js';
import { binaryPath } from '../../support/binary.js';
import { canMakeNamespaces } from '../../support/container-tools.js';
import {
  asOtherUser,
  canBeOtherUser,
  familyOf,
  listenersOf,
  OTHER_USER,
} from '../../support/other-user.js';
import { PATIENCE_MILLIS, PATIENT_COMMAND } from '../../support/patience.js';
import { hasRealEtcd, startRealEtcd } from '../../support/real-etcd.js';
import { type Running, runBinary, startBinary } from '../../support/run-binary.js';
import { runLine } from '../../support/run-command.js';
import { makeTempDir, type TempDir, tempDir } from '../../support/temp-dir.js';

const SECRET = 'hunter2';
const STORED = btoa(SECRET);
const RANGE = JSON.stringify({ key: btoa('/app/password') });

/** Prints the answer of the JSON API at a URL, or `closed`. It logs in if it is given a password. */
const READ = `(async ([url, password]) => {
  const post = async (path, body, headers) =>
    (await fetch(url + '/v3/' + path, { method: 'POST', body, headers })).text();
  const login = password && (await post('auth/authenticate', JSON.stringify({ name: 'root', password })));
  return post('kv/range', '${RANGE}', login ? { authorization: JSON.parse(login).token } : {});
})(process.argv.slice(1)).catch(() => 'closed').then(console.log)`;

/** Asks the given listeners for data, and opens the given files. Prints all that it has got. */
const TRY_ALL = `(async ({ ports, paths, files }) => {
  const { connect } = require('node:net');
  const fs = require('node:fs');
  const http = (start, body = '') =>
    start + ' HTTP/1.1\\r\\nhost: localhost\\r\\nconnection: close\\r\\ncontent-length: ' + body.length + '\\r\\n\\r\\n' + body;
  const requests = [
    http('POST /v3/kv/range', '${RANGE}'),
    ...['/', '/members', '/metrics', '/api/overview', '/api/value?key=/app/password'].map((path) => http('GET ' + path)),
    'PRI * HTTP/2.0\\r\\n\\r\\nSM\\r\\n\\r\\n',
  ];
  const targets = [
    ...ports.map((port) => ({ port, host: '127.0.0.1' })),
    ...paths.map((path) => ({ path: path.replace(/^@/, '\\0') })),
  ];
  const answers = await Promise.all(targets.flatMap((target) => requests.map((request) => new Promise((resolve) => {
    const socket = connect(target).on('error', () => {}).on('close', () => resolve(''));
    socket.once('data', (chunk) => resolve(String(chunk).split('\\r')[0]) ?? socket.destroy()).write(request);
    socket.setTimeout(5000, () => socket.destroy());
  }))));
  const opened = files.filter((file) => { try { return fs.openSync(file, 'r'); } catch {} });
  console.log(JSON.stringify([...answers.filter((answer) => answer !== ''), ...opened]));
})(JSON.parse(process.argv[1]))`;

/** A program for `exec` that prints the URL of its cluster, and ends with its stdin. */
const HOLD = ['--env=URL={url}', '--', 'sh', '-c', 'echo "$URL $ETCDCTL_PASSWORD"; cat'];

async function readAsOwner(url: string): Promise<string> {
  return (await fetch(`${url}/v3/kv/range`, { method: 'POST', body: RANGE })).text();
}

describe.skipIf(!hasRealEtcd || !canBeOtherUser)('stored data that a command serves', () => {
  let home: TempDir;
  const at = (name: string): string => join(home.path, name);
  const withKey = (): string => `--identity=${at('key')}`;

  beforeAll(async () => {
    home = await makeTempDir();
    await chmod(home.path, 0o755);
    const age = await import('age-encryption');
    const identity = await age.generateX25519Identity();
    await writeFile(at('key'), identity, { mode: 0o600 });
    const recipient = `--recipient=${await age.identityToRecipient(identity)}`;
    const etcd = await startRealEtcd();
    try {
      const backUp = async (store: string, ...flags: string[]) => {
        const access = [`--endpoints=${etcd.endpoint}`, PATIENT_COMMAND, ...flags];
        const run = await runLine('etcdkit', [
          'backup',
          'run',
          `--to=${at(store)}`,
          recipient,
          ...access,
        ]);
        expect(run.exitCode, String(run.stderr)).toBe(0);
      };
      etcd.ctl(['put', '/app/password', SECRET]);
      for (const digit of '1234') etcd.ctl(['put', '/app/long'], `${digit}\n`.repeat(200_000));
      etcd.ctl(['snapshot', 'save', at('private.db')]);
      await backUp('store');
      etcd.ctl(['user', 'add', 'root:pw']);
      etcd.ctl(['auth', 'enable']);
      await backUp('store-with-login', '--user=root:pw');
    } finally {
      await etcd.stop();
    }
    await mkdir(at('closed'), { mode: 0o700 });
    for (const name of ['public.db', 'closed/public.db']) {
      await copyFile(at('private.db'), at(name));
      await chmod(at(name), 0o644);
    }
    const encrypter = new age.Encrypter();
    encrypter.addRecipient(await age.identityToRecipient(identity));
    await writeFile(at('public.db.age'), await encrypter.encrypt(readFileSync(at('public.db'))));
    await writeFile(at('private.jsonl'), `{"key":"/app/password","value":"${SECRET}"}\n`);
    await chmod(at('public.db.age'), 0o644);
    await chmod(at('private.jsonl'), 0o600);
  });
  afterAll(() => home.remove());

  /** Starts a command with a TMPDIR that every user may enter, as /tmp. */
  async function start(...argv: string[]) {
    const TMPDIR = await tempDir();
    await chmod(TMPDIR, 0o1777);
    const running = startBinary('etcdkit', argv, { environment: { TMPDIR } });
    const pid = running.child.pid ?? 0;
    onTestFinished(async () => {
      running.child.stdout.resume();
      running.child.kill('SIGCONT');
      running.child.kill();
      await running.done;
    });
    const temporaries = (): string[] =>
      spawnSync('find', [TMPDIR, '-mindepth', '1', '-not', '-path', '*compile-cache*'])
        .stdout.toString()
        .match(/.+/g) ?? [];
    /** Returns what another user gets from the command's listeners and temporary files. */
    const visit = async (): Promise<string[]> => {
      const own = familyOf(pid).flatMap((id) => [`/proc/${id}/fd`, `/proc/${id}/environ`]);
      const targets = { ...listenersOf(pid), files: [...temporaries(), ...own] };
      return JSON.parse(await asOtherUser(TRY_ALL, JSON.stringify(targets)));
    };
    return { ...running, pid, TMPDIR, temporaries, visit };
  }

  async function firstLine(running: Running, stream: 'stdout' | 'stderr'): Promise<string> {
    const ended = running.done.then(({ stderr }) => Promise.reject(new Error(stderr)));
    for (let printed = ''; ;) {
      printed += (await Promise.race([once(running.child[stream], 'data'), ended]))[0];
      const line = printed.split('\n').find((each) => /^(http|serving )/.test(each));
      if (line !== undefined) return line;
    }
  }

  async function exec(seed: string, ...flags: string[]) {
    const running = await start('exec', `--seed=${at(seed)}`, withKey(), ...flags, ...HOLD);
    const [url = '', password = ''] = (await firstLine(running, 'stdout')).split(' ');
    return { ...running, url, password };
  }

  async function serve(source: string, ...flags: string[]) {
    const listen = '--listen-client-urls=http://127.0.0.1:0';
    const running = await start('serve', `--read-only=${at(source)}`, withKey(), listen, ...flags);
    const [address] = /127\.0\.0\.1:\d+/.exec(await firstLine(running, 'stderr')) ?? [];
    return { ...running, url: `http://${address}` };
  }

  describe('gives another user of the machine nothing', () => {
    it('during a drill, which has no port', async () => {
      const drill = await start('backup', 'verify', at('store-with-login'), withKey(), '--drill');
      const ports = new Set<number>();
      let got: string[] | undefined;
      while (drill.child.exitCode === null) {
        for (const port of listenersOf(drill.pid).ports) ports.add(port);
        if (got === undefined && drill.temporaries().some((path) => path.endsWith('.wal'))) {
          drill.child.kill('SIGSTOP');
          got = await drill.visit();
          drill.child.kill('SIGCONT');
        }
        await sleep(1);
      }
      expect({ ports: [...ports], got }).toEqual({ ports: [], got: [] });
      expect((await drill.done).exitCode).toBe(0);
    });

    it('during ui, whose token is in no argument, file or cookie', async () => {
      const ui = await start('ui', `--from=${at('store')}`, withKey());
      const url = await firstLine(ui, 'stdout');
      const answer = await fetch(`${url}api/value?key=/app/password`);
      expect(await answer.text()).toContain(SECRET);
      expect([answer, await fetch(url)].map(({ headers }) => headers.get('set-cookie'))).toEqual([
        null,
        null,
      ]);
      const got = await ui.visit();
      expect(got).toContain('HTTP/1.1 403 Forbidden');
      expect(got.filter((line) => !/^HTTP\/1.1 40[03] /.test(line))).toEqual([]);
      const token = new URL(url).pathname.slice(1, -1);
      for (const id of familyOf(ui.pid))
        expect(readFileSync(`/proc/${id}/cmdline`, 'utf8')).not.toContain(token);
      expect(spawnSync('grep', ['-r', token, ui.TMPDIR]).status).toBe(1);
    });

    it('during exec --seed of an encrypted store, on any port', async () => {
      const metrics = '--server-flags=--listen-metrics-urls=http://127.0.0.1:0';
      const run = await exec('store', '--members=3', metrics);
      // Each member has three ports. The tenth is for faults, and needs its token.
      expect(listenersOf(run.pid).ports).toHaveLength(10);
      const got = await run.visit();
      expect(got.filter((line) => !/^HTTP\/1.1 40[03] /.test(line))).toEqual([]);
      expect(got.length).toBeLessThanOrEqual(7);
      expect(await readAsOwner(run.url)).toContain(STORED);
      run.child.stdin.end();
      const { exitCode, stderr } = await run.done;
      expect([exitCode, stderr.match(/connection of user \d+/g)]).toEqual([
        0,
        [`connection of user ${OTHER_USER}`],
      ]);
    });

    it('during a long history', async () => {
      const history = await start(
        'history',
        '/app/',
        '--prefix',
        `--from=${at('store')}`,
        withKey(),
        '-w',
        'json',
      );
      // The command waits for the reader of its output.
      await once(history.child.stdout, 'data');
      history.child.stdout.pause();
      expect(await history.visit()).toEqual([]);
      expect(history.child.exitCode).toBeNull();
      history.child.stdout.resume();
      const { exitCode, stdout } = await history.done;
      expect([exitCode, stdout.includes(SECRET) || stdout.includes(STORED)]).toEqual([0, true]);
    });

    it('during serve --read-only, which has no port for peers', async () => {
      const server = await serve('store-with-login', '--without-auth');
      expect(listenersOf(server.pid).ports).toHaveLength(1);
      expect(await server.visit()).toEqual([]);
      expect(await readAsOwner(server.url)).toContain(STORED);
    });

    it.each(['closed/public.db', 'public.db.age', 'private.jsonl'])(
      'of the seed %s',
      async (seed) => {
        const { url } = await exec(seed);
        expect(await asOtherUser(READ, url)).toBe('closed');
        expect(await readAsOwner(url)).toContain(STORED);
      },
    );

    it('of the private snapshot of startEtcd, also after a restart', async () => {
      await using etcd = await startEtcd({ snapshot: at('private.db') });
      await etcd.restart();
      const warned = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
      onTestFinished(() => warned.mockRestore());
      // What this process starts is let in, so the reader must get another parent first.
      const later = `setTimeout(() => ${READ}, 300)`;
      const orphan = `require('node:child_process').spawn(process.execPath, ['-e', ...process.argv.slice(1)], { stdio: 'inherit' }).unref()`;
      expect(await asOtherUser(orphan, later, etcd.url)).toBe('closed');
      expect(warned).toHaveBeenCalledWith(expect.stringContaining(`user ${OTHER_USER}`));
      expect(await readAsOwner(etcd.url)).toContain(STORED);
    });
  });

  describe('still reaches', () => {
    it('a suite that goes on as another user', async () => {
      const program = ['setpriv', `--reuid=${OTHER_USER}`, process.execPath, '-e', READ];
      const script = ['sh', '-c', 'cd /; "$@" "http://$ETCDCTL_ENDPOINTS"', 'sh', ...program];
      const run = await runBinary('etcdkit', [
        'exec',
        `--seed=${at('store')}`,
        withKey(),
        '--',
        ...script,
      ]);
      expect(String(run.stdout)).toContain(STORED);
      expect(run.stderr).not.toContain('Warning');
    });

    it('an owner who is not root from any of its programs, and root, but no third user', async ({
      skip,
    }) => {
      const as = (uid: number) => ({ uid, gid: uid, cwd: '/', env: { HOME: '/' }, reject: false });
      const kit = (...argv: string[]) =>
        execa(process.execPath, [binaryPath('etcdkit'), ...argv], as(OTHER_USER));
      skip((await kit('version')).failed, 'the checkout is closed to other users');
      await copyFile(at('private.jsonl'), at('theirs.jsonl'));
      await chown(at('theirs.jsonl'), OTHER_USER, OTHER_USER);
      const run = kit('exec', `--seed=${at('theirs.jsonl')}`, ...HOLD);
      onTestFinished(async () => void (run.stdin.end() && (await run)));
      const url = String((await once(run.stdout, 'data'))[0]).trim();
      expect(await asOtherUser(READ, url)).toContain(STORED);
      expect(await readAsOwner(url)).toContain(STORED);
      const third = await execa(process.execPath, ['-e', READ, url], as(OTHER_USER - 1));
      expect(third.stdout).toBe('closed');
    });

    it('the owner over IPv6, through any address, and after it has ended its side', async () => {
      const run = await exec('private.db', '--server-flags=--listen-client-urls=http://0.0.0.0:0');
      const own = Object.values(networkInterfaces()).flatMap((list = []) =>
        list.flatMap(({ address, scopeid }) => (scopeid ? [] : address)),
      );
      const port = Number(new URL(run.url).port);
      for (const host of [...own, ...(own.includes('::1') ? ['::ffff:127.0.0.1'] : [])]) {
        const socket = connect({ host, port }).end('GET /version HTTP/1.0\r\n\r\n');
        expect(await text(socket), host).toContain('etcdserver');
        const url = `http://${host.includes(':') ? `[${host}]` : host}:${port}`;
        expect(await asOtherUser(READ, url), host).toBe('closed');
      }
    });

    it('every user if the seed is a file that every user may read', async () => {
      expect(await asOtherUser(READ, (await exec('public.db')).url)).toContain(STORED);
    });

    it('another user who has the login of --auth, but not on the port for peers', async () => {
      const run = await exec('store', '--auth');
      expect(await asOtherUser(READ, run.url, run.password)).toContain(STORED);
      expect(await asOtherUser(READ, run.url)).toContain('user name is empty');
      const others = listenersOf(run.pid).ports.filter((port) => !run.url.endsWith(`:${port}`));
      const got = await Promise.all(
        others.map((port) => asOtherUser(READ, `http://127.0.0.1:${port}`)),
      );
      expect(got.filter((answer) => !answer.includes('token'))).toEqual(['closed']);
    });

    it('another user who has a login of the source of serve --read-only', async () => {
      const { url } = await serve('store-with-login');
      expect(await asOtherUser(READ, url, 'pw')).toContain(STORED);
      expect(await asOtherUser(READ, url)).toContain('user name is empty');
    });
  });

  describe.skipIf(!canMakeNamespaces())('on a system that does not tell who connects', () => {
    /** Runs etcdkit in a mount namespace of its own, in which the tables of sockets are missing. */
    function blind(...argv: string[]) {
      const hide = 'mount -t tmpfs none /proc/$$/net && exec "$@"';
      const command = [process.execPath, binaryPath('etcdkit'), ...argv];
      return execa('unshare', ['--mount', 'sh', '-c', hide, 'sh', ...command], {
        reject: false,
        timeout: PATIENCE_MILLIS,
      });
    }
    const get = () => [
      '--',
      process.execPath,
      binaryPath('etcdkit'),
      'get',
      '/app/password',
      PATIENT_COMMAND,
    ];

    it('is refused by exec if it is decrypted, unless clients need a credential', async () => {
      const seed = ['exec', `--seed=${at('store')}`, withKey()];
      const refused = await blind(...seed, ...get());
      expect([refused.exitCode, refused.stdout]).toEqual([1, '']);
      const flags = refused.stderr.match(/--(auth|tls)/g) ?? [];
      expect(flags).toEqual(['--auth', '--tls']);
      for (const flag of flags)
        expect((await blind(...seed, flag, '--members=2', ...get())).stdout).toContain(SECRET);
    });

    it('is served by exec if it is stored in plain', async () => {
      expect((await blind('exec', `--seed=${at('private.db')}`, ...get())).stdout).toContain(
        SECRET,
      );
    });

    it('is refused by serve --read-only if it is decrypted, except on a unix socket', async () => {
      const source = ['serve', `--read-only=${at('store')}`, withKey()];
      const refused = await blind(...source, '--listen-client-urls=http://127.0.0.1:0');
      expect(refused.exitCode).toBe(1);
      const path = join(await tempDir(), 'etcd.sock');
      const url = `unix://${path}`;
      const [flag = ''] = /--listen-client-urls=\S+/.exec(refused.stderr) ?? [];
      const server = blind(...source, flag.replace('unix://PATH', url));
      onTestFinished(async () => void (server.kill() && (await server)));
      while (!existsSync(path) && server.nodeChildProcess.exitCode === null) await sleep(10);
      const read = await runLine('etcdkit', [
        'get',
        '/app/password',
        `--endpoints=${url}`,
        PATIENT_COMMAND,
      ]);
      expect(String(read.stdout)).toContain(SECRET);
    });
  });
});
