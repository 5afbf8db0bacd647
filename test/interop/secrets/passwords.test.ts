import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { execa } from 'execa';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { isPrivateLine } from '../../../src/cli/program/batch/prompt-history.js';
import { Client, parseServerConfig, SERVICES } from '../../../src/index.js';
import { binaryPath } from '../../support/binary.js';
import { TestAuthority } from '../../support/certificates.js';
import { describeReleases } from '../../support/describe-releases.js';
import { PATIENT_FLAGS } from '../../support/patience.js';
import { type RealEtcd, startRealEtcd } from '../../support/real-etcd.js';
import { runLine } from '../../support/run-command.js';
import { tempDir } from '../../support/temp-dir.js';

const PASSWORD = 'hunter2-planted';

async function run(line: string, environment: Record<string, string> = {}, stdin = '') {
  const result = await runLine('etcdkit', line.split(' '), { environment, stdin });
  return { code: result.exitCode, output: `${result.stdout}${result.stderr}` };
}

describeReleases('passwords and tokens', [4], (release) => {
  let etcd: RealEtcd;
  let token: string;
  let flags: string;
  beforeAll(async () => {
    etcd = await startRealEtcd({ release });
    for (const line of ['put /a 1', `user add root:${PASSWORD}`, 'user grant-role root root'])
      etcd.ctl(line.split(' '));
    etcd.ctl(['user', 'passwd', 'root', '--interactive=false'], `${PASSWORD}\n`);
    etcd.ctl(['auth', 'enable']);
    const client = new Client({ endpoints: etcd.endpoint });
    const login = { name: 'root', password: PASSWORD };
    ({ token } = await client.call(SERVICES.auth.authenticate, login));
    client.close();
    flags = [`--endpoints=${etcd.endpoint}`, ...PATIENT_FLAGS].join(' ');
  });
  afterAll(() => etcd.stop());

  /** A token is a random word, a dot, and the index of its entry. */
  const expectNone = (text: string, what: string): void => {
    for (const secret of [PASSWORD, token.replace(/\..*/, '')])
      expect.soft(text, what).not.toContain(secret);
  };

  it('are masked by --debug, in warnings and in the list of contexts', async () => {
    const HOME = await tempDir();
    const url = `http://root:${PASSWORD}@${etcd.endpoint}`;
    await run(`context set prod --endpoints=${url} --user=root:${PASSWORD}`, { HOME });
    const variables = { HOME, ETCDCTL_PASWORD: PASSWORD };
    for (const line of [
      'get /a --context=prod --debug',
      'get /a --from=context:prod --debug',
      `get /a ${flags} --debug --user=root:${PASSWORD}`,
      `get /a ${flags} --debug --user=root --password=${PASSWORD}`,
      `get /a ${flags} --debug --auth-jwt-token=${token}`,
      'context list',
      'context list -w=json',
    ]) {
      const { code, output } = await run(line, variables);
      expect.soft([code, output], line).toEqual([0, expect.stringContaining('***')]);
      expectNone(output, line);
    }
  });

  it('are not repeated in undo lines and suggested lines', async () => {
    const logins = [
      `--user root:${PASSWORD}`,
      `--user=root --password ${PASSWORD}`,
      `--auth-jwt-token=${token}`,
    ];
    for (const login of logins) {
      for (const line of [
        'cp /a /copy',
        'del /copy',
        'cp /a 127.0.0.1:2379',
        'revert /a --since=1m --rev=2',
        'ls ./some.db',
        'rm /a',
        'history --since=5',
        'grep --sumary x',
      ]) {
        expectNone((await run(`${line} ${flags} ${login}`)).output, `${line} ${login}`);
      }
    }
    for (const typo of [`-password=${PASSWORD}`, `-uroot:${PASSWORD}`, `---password=${PASSWORD}`])
      expectNone((await run(`get /a ${typo}`)).output, typo);
    for (const typo of [`--passphrase ${PASSWORD}`, `--passphrase=${PASSWORD}`]) {
      expectNone((await run(`backup run --to=store ${typo}`)).output, typo);
      expect(isPrivateLine(`backup list store ${typo}`)).toBe(true);
    }
    expect((await run('backup run --to=s --pasphrase-file key')).output).toContain('-file key');
    expect(isPrivateLine('backup list store --passphrase-file key')).toBe(false);
    expectNone((await run(`usr add bob --new-user-password ${PASSWORD}`)).output, 'usr add');
    // The suggested line asks for the password.
    const { output } = await run(`ls ./some.db ${flags} ${logins[0]}`);
    const line = /cluster:\n {2}etcdkit (.*)/.exec(output)?.[1] ?? '';
    expect((await run(line, {}, `${PASSWORD}\n`)).output).not.toMatch(/authentication|user name/);
  });

  it('are masked in the results of a batch, whose other lines stay as typed', async () => {
    const plain = ["put /app/password  'a b'", 'user get root', 'get /a -wjson --bogus'];
    const lines = [
      `user add ann:${PASSWORD}`,
      `user add bob --new-user-password '${PASSWORD}'`,
      `user passwd bob ${PASSWORD}`,
      `get /a --user root:${PASSWORD}`,
      `get /a --auth-jwt-token=${token}`,
      `get /a --pasword ${PASSWORD}`,
      `usr add cat:${PASSWORD}`,
      `user add 'dan:${PASSWORD}`,
    ];
    const batch = `batch --results --keep-going ${flags} --user=root:${PASSWORD}`;
    const { output } = await run(batch, {}, `${[...plain, ...lines.slice(0, -1)].join('\n')}\n`);
    expectNone(output, 'batch');
    const commands = (output.match(/^\{.*/gm) ?? []).map((line) => JSON.parse(line).command);
    expect(commands.slice(0, 4)).toEqual([...plain, "user add 'ann:***'"]);
    for (const line of lines)
      expectNone((await run(batch.replace(' --keep-going', ''), {}, `${line}\n`)).output, line);
  });

  it('are removed from a WAL that has them, in every format', async () => {
    const file = join(etcd.dataDir, 'member/wal/0000000000000000-0000000000000000.wal');
    expect((await readFile(file)).includes(PASSWORD)).toBe(true);
    for (const line of [
      ...['', ' -w=json', ' -w=yaml', ' --raw', ' --raw -w=json'].map(
        (format) => `dump-logs ${etcd.dataDir}${format}`,
      ),
      ...['', ' -w=json', ' -w=yaml', ' --show-secrets'].map(
        (format) => `wal grep --from=${etcd.dataDir} --kind=auth_user_add,authenticate${format}`,
      ),
    ]) {
      const { code, output } = await run(line);
      expect.soft(code, `${line}: ${output}`).toBe(0);
      expectNone(output, line);
    }
    for (const format of ['--summary', '--full']) {
      const argv = ['dump-logs', etcd.dataDir, format];
      const viewed = await runLine('etcdkit', argv, { outIsTerminal: true });
      expect(`${viewed.stdout}`).toContain('root');
      expectNone(`${viewed.stdout}`, format);
    }
    for (const format of ['-w=json', '--summary', '--full']) {
      const argv = [
        binaryPath('etcdkit'),
        'wal',
        'follow',
        etcd.dataDir,
        '--start-index=1',
        format,
      ];
      const follower = execa(process.execPath, argv, { reject: false });
      let text = '';
      for await (const line of follower) {
        text += line;
        if (/authenticate|log ?in/.test(line)) follower.kill();
      }
      expectNone(text, `wal follow ${format}`);
    }
    const filter = `wal grep --from=${etcd.dataDir} --user=root:${PASSWORD}`;
    expectNone((await run(filter)).output, filter);
    const { stdout } = await runLine('etcd-dump-logs', [etcd.dataDir]);
    expect(`${stdout}`).toContain('auth_user_add:<name:"root" password:"<value removed>"');
  });

  it('do not show when a program prints its client', async () => {
    const { certificate: cert, key } = new TestAuthority(await tempDir()).issue('client');
    const login = { user: 'root', password: PASSWORD };
    const clients = [
      new Client({ endpoints: `http://${etcd.endpoint}`, tls: { cert, key }, ...login }),
      new Client({ endpoints: etcd.endpoint, token }),
    ];
    onTestFinished(() => clients.forEach((client) => void client.close()));
    for (const client of clients) await client.get('/a');
    const error = await clients[0]?.auth
      .userAdd({ name: 'root', password: PASSWORD })
      .catch((e) => e);
    const text = inspect([clients, error], { depth: null, showHidden: true });
    expectNone(text, 'inspect');
    expect(text).not.toContain('PRIVATE KEY');
  });
});

describe('the configuration of a server', () => {
  const parse = (argv: string[], environment: Record<string, string>, file = '') =>
    parseServerConfig(argv, environment, () => file);
  const shown = (value: unknown): string =>
    inspect(value, { depth: null }) +
    JSON.stringify(value, (_, each) => (typeof each === 'bigint' ? 0 : each));

  it('logs and prints no password, and no value of an unknown variable', () => {
    const follow = '--follow=127.0.0.1:1';
    const file = `follow: 127.0.0.1:1\nfollow-user: root:${PASSWORD}\n`;
    for (const parsed of [
      parse([], { ETCD_ROOT_PW: PASSWORD }),
      parse([follow], { ETCD_FOLLOW_USER: `root:${PASSWORD}` }),
      parse([follow, '--follow-user=root'], { ETCD_FOLLOW_PASSWORD: PASSWORD }),
      parse([follow, '--follow-user', 'root', '-follow-password', PASSWORD], {}),
      parse(['--config-file=etcd.yaml'], {}, file),
    ]) {
      expect(parsed.kind).toBe('config');
      expect(shown(parsed)).not.toContain(PASSWORD);
    }
    expect(shown(parse(['stray', `--pasword=${PASSWORD}`], {}))).not.toContain(PASSWORD);
  });

  it('refuses an unknown ETCD_BACKUP_*, also beside a file', () => {
    for (const argv of [['--backup-to=/backups'], ['--config-file=etcd.yaml']]) {
      const parsed = parse(argv, { ETCD_BACKUP_PASSPHRASE: PASSWORD }, 'backup-to: /backups');
      expect(parsed).toMatchObject({ kind: 'exit', code: 1 });
      expect(shown(parsed)).toMatch(/ETCD_BACKUP_PASSPHRASE; .*ETCD_BACKUP_PASSPHRASE_FILE/);
      expect(shown(parsed)).not.toContain(PASSWORD);
    }
  });

  it('accepts the known ones, and those that Kubernetes sets for a Service etcd-backup', async () => {
    const file = join(await tempDir(), 'passphrase');
    await writeFile(file, PASSWORD);
    const environment = {
      ETCD_BACKUP_TO: '/backups',
      ETCD_BACKUP_PASSPHRASE_FILE: file,
      ETCD_BACKUP_SERVICE_HOST: '127.0.0.1',
      ETCD_BACKUP_SERVICE_PORT_HTTP: '8080',
      ETCD_BACKUP_PORT: 'tcp://127.0.0.1:8080',
      ETCD_BACKUP_RESTORE_PORT_8080_TCP_ADDR: '127.0.0.1',
    };
    expect(parse([], environment).kind).toBe('config');
  });
});
