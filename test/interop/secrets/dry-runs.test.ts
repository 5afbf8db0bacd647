import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { DryRunGuard } from '../../../src/cli/connection/dry-run-guard.js';
import { ReadOnlyGuard } from '../../../src/cli/connection/read-only-guard.js';
import { Client } from '../../../src/client/client.js';
import { compare, operation } from '../../../src/client/transactions.js';
import {
  AlarmRequest_AlarmAction,
  AlarmType,
} from '../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { SERVICES } from '../../../src/protocol/proto/services.js';
import { applyRestore, planRestore } from '../../../src/tools/library/keys.js';
import { openSource } from '../../../src/tools/library/source.js';
import { describeReleases } from '../../support/describe-releases.js';
import { PATIENT_FLAGS } from '../../support/patience.js';
import { type RealEtcd, startRealEtcd } from '../../support/real-etcd.js';
import { runLine, sourceDispatcher } from '../../support/run-command.js';
import { makeTempDir, type TempDir } from '../../support/temp-dir.js';

/** Every value of these tests has this text. */
const PLANNED = 'planned-value';

/** A line for each command that would change a cluster. The capital words stand for paths. */
const LINES: Record<string, string> = {
  'backup restore': '/app/ --prefix --from=STORE --to=CLUSTER --overwrite',
  cp: '/app/ /copy/ --prefix',
  del: '/app/ --prefix',
  edit: '/app/color',
  import: 'KEYS --overwrite',
  'maintain defrag': '--min-free=0%',
  'maintain recover-space': '',
  mv: '/app/color /app/colour',
  put: `/app/color ${PLANNED}`,
  revert: '/app/color',
  undelete: '/app/gone',
  'wal replay': 'OTHER --to=CLUSTER --yes',
};

const WITHOUT_LINE = {
  'backup prune': 'changes only a store',
  'cert renew': 'changes only files',
  'delete-moved': 'needs a promoted standby: test/e2e/follow/split.test.ts',
};

it('every command with --dry-run has a line here', () => {
  const found = Object.values(sourceDispatcher('etcdkit').commands)
    .filter(({ flags }) => 'dry-run' in flags)
    .map(({ id }) => id.replaceAll(':', ' '));
  expect(found.sort()).toEqual(Object.keys({ ...LINES, ...WITHOUT_LINE }).sort());
});

describeReleases('a dry run', ['main', 4], (release) => {
  let directory: TempDir;
  let etcd: RealEtcd;
  let admin: Client;
  /** The commands reach the member through this address, which keeps what they send. */
  let endpoint: string;
  let sent = '';
  const relay = createServer((socket) => {
    const member = connect(etcd.ports.client, '127.0.0.1');
    socket.on('data', (chunk) => {
      sent += chunk.toString('latin1');
    });
    socket.on('error', () => member.destroy()).pipe(member);
    member.on('error', () => socket.destroy()).pipe(socket);
  });
  const at = (name: string): string => join(directory.path, name);
  const index = async () => Number((await admin.maintenance.status()).raftIndex);

  async function run(line: string) {
    const words = line
      .split(' ')
      .filter(Boolean)
      .map((word) => word.replace('CLUSTER', endpoint).replace(/STORE|KEYS|OTHER|LARGE/, at));
    const environment = {
      PATH: process.env.PATH ?? '',
      XDG_CONFIG_HOME: directory.path,
      XDG_STATE_HOME: directory.path,
      EDITOR: `${process.execPath} ${at('editor.cjs')}`,
    };
    const cluster = line.includes('--context') ? [] : [`--endpoints=${endpoint}`];
    const [before, argv] = [await index(), [...words, ...cluster, ...PATIENT_FLAGS]];
    sent = '';
    const { stdout, stderr, exitCode } = await runLine('etcdkit', argv, { environment });
    const trace = { entries: (await index()) - before, sendsValue: sent.includes(PLANNED) };
    return { stdout: `${stdout}`, stderr: `${stderr}`, exitCode, ...trace };
  }
  const NO_TRACE = { entries: 0, sendsValue: false };

  beforeAll(async () => {
    directory = await makeTempDir();
    const other = await startRealEtcd({ release, dataDir: at('OTHER') });
    other.ctl(['put', '/app/replayed', PLANNED]);
    await other.terminate();
    etcd = await startRealEtcd({ release });
    await new Promise<void>((resolve) => relay.listen(0, '127.0.0.1', resolve));
    endpoint = `127.0.0.1:${(relay.address() as AddressInfo).port}`;
    admin = new Client({ endpoints: etcd.endpoint, user: 'root', password: 'pw' });
    await admin.put('/app/color', `${PLANNED}-red`);
    await admin.put('/app/gone', PLANNED);
    expect((await run('backup run --to=STORE')).exitCode).toBe(0);
    await admin.put('/app/color', `${PLANNED}-blue`);
    await admin.delete('/app/gone');
    const keys = { '/app/color': PLANNED, '/app/password': `${PLANNED}-never-imported` };
    writeFileSync(at('KEYS'), JSON.stringify(keys));
    writeFileSync(at('editor.cjs'), "require('fs').appendFileSync(process.argv[2], '-edited');");
    expect((await run('context set prod --read-only')).exitCode).toBe(0);
  });
  afterAll(async () => {
    admin.close();
    relay.close();
    await Promise.all([etcd.stop(), directory.remove()]);
  });

  it.each(Object.entries(LINES))('of %s adds no entry and sends no value', async (words, line) => {
    const result = await run(`${words} ${line} --dry-run`);
    expect(result, result.stderr).toMatchObject({ exitCode: 0, ...NO_TRACE });
    expect(result.stderr).not.toContain('cannot tell');
  });

  it.each([
    ['a plan that is not confirmed', 'revert /app/color', 1],
    ['a plan of maintenance that is not confirmed', 'maintain defrag --min-free=0%', 1],
    ['a run that a conflict stops', 'import KEYS', 7],
    ['a read-only context', '--context=prod import KEYS --overwrite --dry-run', 0],
    ['a health check in a read-only context', '--context=prod endpoint health', 0],
  ])('leaves no trace, and neither does %s', async (_, line, exitCode) => {
    const result = await run(line);
    expect(result, result.stderr).toMatchObject({ exitCode, ...NO_TRACE });
  });

  it('of the library leaves no trace', async () => {
    const from = await openSource(at('STORE'), { prefix: '/app/' });
    const into = await openSource(endpoint, { prefix: '/app/' });
    try {
      const [plan, before] = [await planRestore(from, into, { overwrite: true }), await index()];
      sent = '';
      expect(await applyRestore(plan, { dryRun: true })).toEqual({ written: 2, notRestored: 0 });
      await expect(applyRestore(plan, { dryrun: true } as never)).rejects.toThrow('"dryRun"');
      expect([await index(), sent.includes(PLANNED)]).toEqual([before, false]);
    } finally {
      await Promise.all([from.close(), into.close()]);
    }
  });

  it('and a read-only context have a client that sends nothing that etcd would log with data', async () => {
    const key = Buffer.from('/app/color');
    const [read, isPlanned] = [operation.range({ key }), compare(key, 'value', '=', PLANNED)];
    const before = await index();
    for (const guard of [new DryRunGuard(), new ReadOnlyGuard('prod')]) {
      using client = new Client({ endpoints: endpoint, guard });
      for (const request of [
        { failure: [operation.put({ key })] },
        { success: [operation.txn({ success: [read] })] },
      ])
        await expect(client.kv.txn(request)).rejects.toThrow(/only reads|read-only/);
      await expect(client.lease.grant({ TTL: 60 })).rejects.toThrow(/only reads|read-only/);
      expect((await client.kv.txn({ success: [read] })).responses).toHaveLength(1);
      const compared = client.kv.txn({ compare: [isPlanned] });
      if (guard instanceof ReadOnlyGuard) await compared;
      else await expect(compared).rejects.toThrow('only reads');
    }
    expect(await index()).toBe(before);
  });

  it('finds an alarm without an entry', async () => {
    const { header } = await admin.maintenance.status();
    const alarm = { memberID: header?.memberId ?? 0n, alarm: AlarmType.NOSPACE };
    await admin.maintenance.alarm({ ...alarm, action: AlarmRequest_AlarmAction.ACTIVATE });
    const { stdout } = await run('alarm list');
    expect(stdout).toContain('NOSPACE');
    expect(await run('--context=prod alarm list')).toMatchObject({ stdout, ...NO_TRACE });
    const plan = await run('maintain recover-space --dry-run');
    expect(plan).toMatchObject({ stdout: expect.stringContaining('NOSPACE'), ...NO_TRACE });
    await admin.maintenance.alarmDisarmAll();
  });

  it('calls a value too large only if it knows the limit', async () => {
    const imported = (bytes: number) => {
      writeFileSync(at('LARGE'), JSON.stringify({ '/large': 'x'.repeat(bytes) }));
      return run('import LARGE --dry-run -w json');
    };
    expect(JSON.parse((await imported(1_500_000)).stdout)).not.toHaveProperty('unchecked');
    const doubtful = await imported(1_800_000);
    expect([doubtful.exitCode, JSON.parse(doubtful.stdout)]).toMatchObject([
      0,
      { written: 1, unchecked: [expect.stringContaining('above 1.5 MiB')] },
    ]);
    expect(await imported(2_200_000)).toMatchObject({
      exitCode: 7,
      stderr: expect.stringContaining('is larger than this client may send'),
    });
  });

  describe('with authentication', () => {
    const WRITERS = Object.entries(LINES).filter(([words]) => !words.startsWith('maintain'));
    let token: string;

    beforeAll(async () => {
      for (const line of [
        'user add root:pw',
        'user grant-role root root',
        'role add all',
        'role grant-permission all read / --prefix',
        'role add app',
        'role grant-permission app write /app/ --prefix',
        'user add reader:pw',
        'user grant-role reader all',
        'user add writer:pw',
        'user grant-role writer all',
        'user grant-role writer app',
        'auth enable',
      ])
        etcd.ctl(line.split(' '));
      await admin.authenticate();
      ({ token } = await admin.call(SERVICES.auth.authenticate, {
        name: 'writer',
        password: 'pw',
      }));
    });

    it('adds only the login of root', async () => {
      expect(await run('import KEYS --overwrite --dry-run --user=root:pw')).toMatchObject({
        exitCode: 0,
        stderr: expect.not.stringContaining('cannot tell'),
        entries: 1,
      });
    });

    it('judges each key by the roles of a user who logs in', async () => {
      for (const [words, line] of WRITERS.filter(([each]) => each !== 'wal replay')) {
        const denied = await run(`${words} ${line} --dry-run --user=reader:pw`);
        expect.soft(denied, words).toMatchObject({
          exitCode: 7,
          stderr: expect.stringMatching(/permit/),
          sendsValue: false,
        });
      }
      expect(await run('import KEYS --overwrite --dry-run --user=writer:pw')).toMatchObject({
        exitCode: 0,
        stdout: '2 keys would be written\n',
        stderr: expect.not.stringContaining('cannot tell'),
      });
      const { stdout } = await run('cp /app/color /copy --dry-run --user=writer:pw -w json');
      expect(JSON.parse(stdout)).toMatchObject({ not_written: [{ outcome: 'denied' }] });
    });

    it('says that it cannot tell for a user whose name it does not know', async () => {
      const question = 'whether the server permits this user to write';
      for (const [words, line] of WRITERS) {
        const result = await run(`${words} ${line} --dry-run --auth-jwt-token=${token} -w json`);
        expect.soft(result, words).toMatchObject({
          exitCode: 0,
          stdout: expect.stringContaining(`"unchecked":["${question}"]`),
          stderr: expect.stringContaining(`a dry run cannot tell ${question}`),
          ...NO_TRACE,
        });
      }
    });

    it('of maintenance needs root', async () => {
      const line = `maintain defrag ${LINES['maintain defrag']} --dry-run`;
      expect((await run(`${line} --user=root:pw`)).exitCode).toBe(0);
      expect(await run(`${line} --user=writer:pw`)).toMatchObject({
        exitCode: 7,
        stderr: expect.stringContaining('the role root'),
      });
    });

    it('has left nothing in the WAL, unlike a real run', async () => {
      const wal = join(etcd.dataDir, 'member/wal');
      const isLogged = () =>
        readdirSync(wal)
          .filter((name) => name.endsWith('.wal'))
          .some((name) => readFileSync(join(wal, name)).includes('never-imported'));
      expect(isLogged()).toBe(false);
      const real = await run('import KEYS --overwrite --user=writer:pw');
      expect([real.exitCode, real.sendsValue, isLogged()]).toEqual([0, true, true]);
    });
  });
});
