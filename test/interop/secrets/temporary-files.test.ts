import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import * as fs from 'node:fs';
import { type AddressInfo, connect, createServer } from 'node:net';
import { dirname, join } from 'node:path';
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { binaryPath } from '../../support/binary.js';
import { PATIENT_FLAGS } from '../../support/patience.js';
import { hasRealEtcd, type RealEtcd, startRealEtcd } from '../../support/real-etcd.js';
import { tempDir } from '../../support/temp-dir.js';
import { until } from '../../support/until.js';

const SECRET = 'the-password-in-plain-text';
const MB = 1_000_000;
/** Runs a program as process 1 of a container of its own. */
const CONTAINER = ['unshare', '--user', '--map-root-user', '--pid', '--fork', '--mount-proc'];
const hasContainers = spawnSync('unshare', [...CONTAINER.slice(1), 'true']).status === 0;

function filesIn(directory: string): string[] {
  return fs.readdirSync(directory, { withFileTypes: true }).flatMap((entry) => {
    const path = join(directory, entry.name);
    return entry.isDirectory() ? filesIn(path) : [path];
  });
}

/** The search may meet a file that is just being renamed or removed. */
function hasFile(directory: string, isWanted: (path: string) => boolean): boolean {
  try {
    return filesIn(directory).some(isWanted);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return false;
    throw error;
  }
}

const isPlain = (path: string) => fs.readFileSync(path).includes(SECRET);

/** Returns a process with its descendants. */
function family(head: number): number[] {
  const table = execFileSync('ps', ['-eo', 'pid=,ppid='], { encoding: 'utf8' });
  const rows = [...table.matchAll(/(\d+) +(\d+)/g)].map((row) => row.slice(1).map(Number));
  const below = (id: number): number[] => [
    id,
    ...rows.flatMap(([child = 0, parent]) => (parent === id ? below(child) : [])),
  ];
  return below(head);
}

describe.skipIf(!hasRealEtcd || process.platform !== 'linux')('temporary files', () => {
  let etcd: RealEtcd;
  let [identity, recipient] = ['', ''];
  let [root, temporary, store] = ['', '', ''];
  beforeAll(async () => {
    etcd = await startRealEtcd();
    for (let key = 0; key < 8; key++) {
      etcd.ctl(['put', `/secrets/${key}`], randomBytes(MB / 2).toString('hex') + SECRET);
    }
    etcd.ctl(['put', '/small', SECRET]);
    identity = await generateX25519Identity();
    recipient = `--recipient=${await identityToRecipient(identity)}`;
  });
  afterAll(() => etcd.stop());
  beforeEach(async () => {
    root = await tempDir();
    [temporary, store] = [join(root, 'tmp'), join(root, 'store')];
    for (const directory of [temporary, store]) fs.mkdirSync(directory);
  });

  function start(argv: readonly string[], wrapper: readonly string[] = [], EDITOR = '') {
    const [program = '', ...rest] = [...wrapper, process.execPath, binaryPath('etcdkit'), ...argv];
    const env = { PATH: process.env.PATH, HOME: root, TMPDIR: temporary, EDITOR };
    const child = spawn(program, rest, { env, stdio: ['ignore', 'ignore', 'pipe'] });
    let stderr = '';
    child.stderr.on('data', (chunk) => {
      stderr += chunk;
    });
    const done = once(child, 'close').then(([exitCode]) => ({ exitCode, stderr }));
    /** As the kill of a cgroup does, this gives the watchdog no chance. */
    const killAll = async (): Promise<void> => {
      if (child.exitCode !== null || child.signalCode !== null) return;
      child.kill('SIGSTOP');
      const all = family(child.pid as number);
      for (const signal of ['-STOP', '-KILL']) spawnSync('kill', [signal, ...all.map(String)]);
      await done;
    };
    onTestFinished(killAll);
    return { child, done, killAll };
  }

  const succeeds = async (...args: Parameters<typeof start>) =>
    expect(await start(...args).done).toMatchObject({ exitCode: 0 });
  const at = (endpoint: string) => [`--endpoints=${endpoint}`, ...PATIENT_FLAGS];
  const backUp = (endpoint: string, ...flags: string[]) => [
    ...['backup', 'run', `--to=${store}`, ...at(endpoint), ...flags],
  ];

  /** Returns a way to etcd that stalls in the middle of a snapshot, until it is resumed. */
  async function stallingLink() {
    const { promise: resumed, resolve: resume } = gate();
    const server = createServer(async (client) => {
      const member = connect(etcd.ports.client, '127.0.0.1');
      client.on('error', () => {}).on('close', () => member.destroy());
      client.pipe(member).on('error', () => client.destroy());
      member.on('data', (chunk) => {
        client.write(chunk);
        if (member.bytesRead < 5 * MB) return;
        member.pause();
        void resumed.then(() => member.resume());
      });
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => void server.close());
    return { endpoint: `127.0.0.1:${(server.address() as AddressInfo).port}`, resume };
  }

  function gate() {
    let resolve = (): void => {};
    const promise = new Promise<void>((done) => {
      resolve = done;
    });
    return { promise, resolve };
  }

  async function halfway(line: (endpoint: string) => string[], wrapper?: readonly string[]) {
    const link = await stallingLink();
    const running = start(line(link.endpoint), wrapper);
    await until('plain data is written', () => hasFile(root, isPlain));
    return { ...running, resume: link.resume };
  }

  const unfinished = () => fs.readdirSync(store).filter((name) => /\.(part|tmp)$/.test(name));

  describe.each([
    ['on one machine', [], true],
    ['in containers', CONTAINER, hasContainers],
  ])('%s', (_place, wrapper, isPossible) => {
    it.runIf(isPossible)(
      'the next backup removes what a killed encrypted one has left',
      async () => {
        await (await halfway((link) => backUp(link, recipient), wrapper)).killAll();
        expect([hasFile(temporary, isPlain), hasFile(store, isPlain)]).toEqual([true, false]);
        await succeeds(backUp(etcd.endpoint, recipient), wrapper);
        expect([fs.readdirSync(temporary), unfinished()]).toEqual([[], []]);
      },
    );

    it.runIf(isPossible)('the next backup leaves the files of one that runs', async () => {
      const first = await halfway((link) => backUp(link, recipient), wrapper);
      await succeeds(backUp(etcd.endpoint, recipient), wrapper);
      first.resume();
      expect(await first.done).toMatchObject({ exitCode: 0 });
    });

    it.runIf(isPossible).each([
      ['plain backup', (link: string) => backUp(link)],
      ['snapshot', (link: string) => ['snapshot', 'save', join(store, 'a.db'), ...at(link)]],
    ])('a killed %s does not fill its volume', async (_name, line) => {
      await (await halfway(line, wrapper)).killAll();
      expect(unfinished()).not.toEqual([]);
      await succeeds(line(etcd.endpoint), wrapper);
      expect(unfinished()).toEqual([]);
    });
  });

  it('the plain snapshot of a killed backup goes at once if the watchdog survives', async () => {
    const { child } = await halfway((link) => backUp(link, recipient));
    child.kill('SIGKILL');
    await until('TMPDIR is empty', () => fs.readdirSync(temporary).length === 0);
  });

  it('the next restore removes what a killed one has left, also for another directory', async () => {
    await succeeds(backUp(etcd.endpoint, recipient));
    const [key, volume] = [join(root, 'key'), join(root, 'volume')];
    fs.writeFileSync(key, identity, { mode: 0o600 });
    fs.mkdirSync(volume);
    const restore = (name: string) => [
      ...['backup', 'restore', store, `--identity=${key}`, `--data-dir=${volume}/new/${name}`],
    ];
    const { child, killAll } = start(restore('first'));
    const isStaged = () => hasFile(volume, (path) => path.includes('/member/'));
    while (child.exitCode === null && !isStaged()) await new Promise(setImmediate);
    await killAll();
    await succeeds(restore('second'));
    const isResult = (path: string) => /\/new\/(first|second)\/member\//.test(path);
    expect([...filesIn(volume), ...filesIn(temporary)].filter((path) => !isResult(path))).toEqual(
      [],
    );
  });

  describe('the file of edit', () => {
    const edit = (script: string) => {
      const editor = join(root, 'editor');
      fs.writeFileSync(editor, `#!/bin/sh\n${script}\n`, { mode: 0o700 });
      return start(['edit', '/small', ...at(etcd.endpoint)], [], editor);
    };

    it('goes after a kill, and stays after a failure', async () => {
      const { stderr } = await edit('echo typed >"$1"; exit 1').done;
      const kept = /^Your text is kept in (.*)$/m.exec(stderr)?.[1] ?? '';
      const killed = edit(`touch ${root}/begun; exec sleep 600`);
      await until('the editor runs', () => fs.existsSync(join(root, 'begun')));
      await killed.killAll();
      expect(hasFile(temporary, isPlain)).toBe(true);
      await edit('true').done;
      expect([hasFile(temporary, isPlain), fs.readFileSync(kept, 'utf8')]).toEqual([
        false,
        'typed\n',
      ]);
    });

    it('stays if the terminal is lost', async () => {
      await edit('echo typed >"$1"; kill -HUP $PPID; sleep 0.2; exit 1').done;
      await edit('true').done;
      expect(hasFile(temporary, (path) => fs.readFileSync(path, 'utf8') === 'typed\n')).toBe(true);
    });
  });

  it.runIf(hasContainers).each([
    ['is refused if it would use up the memory', 50, false],
    ['is made if the memory suffices', 200, true],
  ])('a backup through a tmpfs %s', async (_title, availableMb, fits) => {
    const info = join(dirname(temporary), 'meminfo');
    fs.writeFileSync(info, `MemTotal: 4000000 kB\nMemAvailable: ${availableMb}000 kB\n`);
    const mounts = `mount -t tmpfs none "$TMPDIR" && mount --bind ${info} /proc/meminfo && "$@"`;
    const wrapper = [...CONTAINER, 'sh', '-c', mounts, 'sh'];
    const { exitCode, stderr } = await start(backUp(etcd.endpoint, recipient), wrapper).done;
    expect(exitCode === 0, stderr).toBe(fits);
    if (!fits)
      expect(stderr).toMatch(/keeps its files in memory.*set TMPDIR to a directory on a disk/);
  });
});
