/** A backup of a member that is known to be damaged never passes for a sound one. */

import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { silentLogger } from '../../src/base/logger.js';
import { storeImportRecord } from '../../src/member/bootstrap/check-import.js';
import { AlarmType } from '../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { memberSnapshot, sourceFacts } from '../../src/server/backup/member-source.js';
import { parseServerConfig } from '../../src/server/config/parse-server-config.js';
import { nodePlatform } from '../../src/server/platform.js';
import { startPrivateServer } from '../../src/server/private-server.js';
import { startCluster } from '../../src/testing.js';
import { makeDueBackup } from '../../src/tools/backup/making/due-backup.js';
import { parseKeepRules } from '../../src/tools/backup/retention/policy.js';
import { judgeBackups, judgeSelected } from '../../src/tools/backup/retention/retention.js';
import { parseSegment } from '../../src/tools/backup/segments/segment.js';
import { windowProblems } from '../../src/tools/backup/window.js';
import { chooseMember } from '../../src/tools/files/snapshots/snapshot-source.js';
import { makeBackup, verifyBackup } from '../../src/tools.js';
import { jsonLines } from '../commands/timelines/site.js';
import { runLine } from '../support/run-command.js';
import { startMember } from '../support/start-member.js';
import { stopCommands } from '../support/stop-commands.js';
import { tempDir } from '../support/temp-dir.js';
import { until } from '../support/until.js';
import { backup, DAY, listing, nameOf } from '../tools/backup/window/listing.js';
import { clientOf } from '../tools/cluster/mirror/scene.js';
import { run, succeed } from './support.js';

const MISMATCH = /doubtful.* member \w+ reported that its database does not match its WAL/;
const ACTIVATE = 1;

async function manifestsIn(store: string) {
  return jsonLines(await succeed(`backup list ${store} -w=json`));
}

/** One member and a store. `setDamaged` changes the record that the import of a database leaves. */
async function site() {
  const root = await tempDir();
  const server = await startMember({
    dataDirectory: join(root, 'data'),
    flags: ['--unsafe-no-fsync'],
    platform: nodePlatform,
    logger: silentLogger,
  });
  onTestFinished(() => server.stop());
  const [endpoint = ''] = server.clientAddresses;
  const [store, client] = [join(root, 'store'), clientOf({ endpoint })];
  const setDamaged = (isDamaged: boolean) =>
    storeImportRecord(server.member.backend, {
      provedAfter: 0,
      mismatch: isDamaged ? { reason: '/secret', hasDiverged: false, firstIndex: 1 } : undefined,
    });
  const at = (line: string) => run(`${line} --endpoints=${endpoint}`);
  const backUp = async (value: string, flags = '') => {
    await client.put('k', value);
    await setDamaged(value.startsWith('wrong'));
    return at(`backup run --to=${store} ${flags}`);
  };
  return { root, store, endpoint, client, member: server.member, setDamaged, at, backUp };
}

/** Runs `backup follow` until it has stored a change that is made after its start. */
async function follow(store: string, endpoints: string, put: () => Promise<number>) {
  const following = run(`backup follow --to=${store} --endpoints=${endpoints} --interval=10ms`);
  const revision = await put();
  await until('a later change is stored', async () => {
    await put();
    const names = await readdir(store);
    return names.some((name) => (parseSegment({ name, bytes: 0 })?.end.revision ?? 0) > revision);
  });
  stopCommands();
  return following;
}

describe('a member whose database does not match its WAL', () => {
  it('is backed up, and the backup, each check and each use say so', async () => {
    const { root, store, backUp } = await site();
    const metrics = join(root, 'metrics');
    const made = await backUp('wrong', `--metrics-file=${metrics}`);
    expect(made).toMatchObject({ exitCode: 1, stderr: expect.stringMatching(MISMATCH) });

    for (const flags of ['', `--drill --metrics-file=${metrics}`, '--rev=2']) {
      const { stdout, exitCode } = await run(`backup verify ${store} ${flags}`);
      expect([stdout, exitCode]).toEqual([expect.stringMatching(MISMATCH), 1]);
    }
    expect(await readFile(metrics, 'utf8')).not.toMatch(/last_succeeded\S* 1/);
    const [check] = jsonLines((await run(`backup verify ${store} -w=json`)).stdout);
    expect(check.isSound).toBeNull();
    const listed = await run(`backup list ${store} --max-age=1h`);
    expect(listed).toMatchObject({ exitCode: 1, stdout: expect.stringMatching(MISMATCH) });

    const [manifest] = await manifestsIn(store);
    expect(JSON.stringify(manifest)).not.toContain('secret');
    const file = join(store, manifest.file.name);
    for (const line of [
      `backup restore ${store} --data-dir=${root}/restored`,
      `snapshot restore ${file} --data-dir=${root}/named`,
      `get k --from=${store}`,
      `get k --rev=2 --from=${store}`,
      `history k --from=${store}`,
    ]) {
      expect(await run(line), line).toMatchObject({
        exitCode: 1,
        stderr: expect.stringMatching(MISMATCH),
      });
    }
    // Only the backup that was named is restored.
    const restored = (await readdir(root)).filter((name) => ['restored', 'named'].includes(name));
    expect(restored).toEqual(['named']);
    const copied = await run(`backup run --from=${file} --to=${root}/copy`);
    expect(copied).toMatchObject({ exitCode: 1, stderr: expect.stringMatching(MISMATCH) });
  });

  it('displaces no sound backup, and its own can be restored by name', async () => {
    const { store, backUp } = await site();
    const value = (from: string) => run(`get k --print-value-only --from=${from}`);
    for (const each of ['right', 'wrong 1', 'wrong 2']) await backUp(each, '--keep=last:1');
    expect((await manifestsIn(store)).map(({ revision }) => revision)).toEqual([2, 4]);

    const latest = await value(store);
    expect(latest).toMatchObject({ exitCode: 1, stdout: '' });
    expect((await value(`${store} ${/--rev=\d+/.exec(latest.stderr)}`)).stdout).toBe('right\n');
    const [, named = ''] = /for the doubtful one, name (.*)/.exec(latest.stderr) ?? [];
    expect((await value(named)).stdout).toBe('wrong 2\n');
    const drill = await run(`backup verify ${store} --drill`);
    expect(drill.stdout).toMatch(/: sound, restored and used \(revision 2.*\n.*: doubtful/);

    expect(await backUp('repaired', '--keep=last:1')).toMatchObject({ exitCode: 0, stderr: '' });
    expect((await value(store)).stderr).not.toContain('doubtful');
    await succeed(`backup verify ${store} --drill --max-age=1h`);
  });

  it('gives way to a sound backup with the same revision or tag', async () => {
    const { store, backUp, setDamaged, at } = await site();
    await backUp('right', '--tag=upgrade');
    await setDamaged(true);
    await at(`backup run --to=${store} --tag=upgrade`);
    await succeed(`backup verify ${store} --tag=upgrade`);
    for (const line of ['get k --rev=2', 'history k']) {
      const { stderr, exitCode } = await run(`${line} --from=${store}`);
      expect([stderr, exitCode], line).toEqual([expect.not.stringContaining('doubtful'), 0]);
    }
  });

  it('is not taken for a restored one because of its wrong row, which a history avoids', async () => {
    const { store, endpoint, client, member, backUp, setDamaged } = await site();
    await backUp('right');
    await client.put('later', '');
    await setDamaged(true);
    const [[key, row] = expect.fail('there is no row')] = member.backend.range('key', Buffer.of(0));
    member.backend.put(
      'key',
      key,
      Buffer.from(row.toString('latin1').replace('right', 'wrong'), 'latin1'),
    );
    const made = await run(`backup run --to=${store} --endpoints=${endpoint}`);
    expect(made.stderr).not.toContain('history has changed');
    // Only the doubtful backup says that the key has not changed since.
    const history = await run(`history k --from=${store}`);
    expect(history).toMatchObject({ exitCode: 1, stdout: expect.stringContaining('right') });

    member.backend.put('key', key, row);
    expect(await backUp('repaired')).toMatchObject({ exitCode: 0, stderr: '' });
    expect((await manifestsIn(store)).map(({ timeline }) => timeline)).toEqual([1, 1, 1]);
  });

  it('fails a backup to standard output, and snapshot save unless it is that of etcdctl', async () => {
    const { root, endpoint, setDamaged, at } = await site();
    expect((await at(`snapshot save ${root}/db`)).stderr).not.toContain('Warning');
    await setDamaged(true);
    const stderr = expect.stringMatching(MISMATCH);
    expect(await at(`snapshot save ${root}/db`)).toMatchObject({ exitCode: 1, stderr });
    const etcdctl = await runLine('etcdctl', [
      'snapshot',
      'save',
      `${root}/db`,
      `--endpoints=${endpoint}`,
    ]);
    expect([etcdctl.exitCode, String(etcdctl.stderr)]).toEqual([0, stderr]);
    const piped = await at('backup run --to=-');
    expect(piped).toMatchObject({ exitCode: 1, stderr });
    expect(piped.stdout).not.toBe('');
  });

  it('fails the exported tools', async () => {
    const { store, endpoint, setDamaged } = await site();
    await setDamaged(true);
    await expect(makeBackup({ endpoints: [endpoint] }, store)).rejects.toThrow(MISMATCH);
    await expect(verifyBackup(store)).rejects.toThrow(MISMATCH);
  });

  it("fails a server's scheduled backup once, which a sound member then makes again", async () => {
    const { store, member, setDamaged } = await site();
    const parsed = parseServerConfig([`--backup-to=${store}`], {}, () => '');
    if (parsed.kind === 'exit') throw new Error(parsed.stderr);
    const backUp = async (isDamaged: boolean) => {
      await setDamaged(isDamaged);
      const told: unknown[] = [];
      await makeDueBackup({
        startMember: startPrivateServer,
        config: parsed.config.backup ?? expect.fail('the flags ask for no backups'),
        source: { ...sourceFacts(member), snapshot: (signal) => memberSnapshot(member, signal) },
        due: 0,
        signal: new AbortController().signal,
        report: (each) => told.push(each.kind === 'backup' ? each.outcome.isSuccess : each.kind),
      });
      return told;
    };
    expect(await backUp(true)).toEqual([false, 'made', 'doubtful']);
    expect(await backUp(true)).toEqual([false, 'doubtful']);
    expect(await backUp(false)).toEqual([true, 'made']);
    expect(await backUp(true)).toEqual([true]);
  });

  it('fails backup follow, which adds its changes to no sound backup, and the reverse', async () => {
    const { store, endpoint, client, backUp, setDamaged } = await site();
    const put = async () => (await client.kv.put({ key: 'k', value: '' })).header?.revision ?? 0;
    await backUp('right');
    await setDamaged(true);
    const stderr = expect.stringMatching(MISMATCH);
    expect(await follow(store, endpoint, put)).toMatchObject({ exitCode: 1, stderr });
    await setDamaged(false);
    expect(await follow(store, endpoint, put)).toMatchObject({ exitCode: 0 });
    const [sound, doubtful] = await manifestsIn(store);
    expect(doubtful.doubt).toBeDefined();
    expect(sound.changes.revision).toBeGreaterThan(doubtful.changes.revision);
  });
});

describe('an alarm', () => {
  it('fails the backup only if it is CORRUPT, for the only member that is named or for none', async () => {
    const cluster = await startCluster({ members: 2 });
    onTestFinished(() => cluster.stop());
    const [first = '', second = ''] = cluster.endpoints;
    const client = clientOf({ endpoint: first });
    const memberID = (await client.maintenance.status()).header?.memberId ?? 0n;
    const root = await tempDir();
    const raise = (alarm: AlarmType, id: bigint) =>
      client.maintenance.alarm({ action: ACTIVATE, memberID: id, alarm });
    const backUp = (...endpoints: string[]) =>
      run(`backup run --to=${root}/store --endpoints=${endpoints}`);

    await raise(AlarmType.NOSPACE, memberID);
    expect(await backUp(first)).toMatchObject({ exitCode: 0, stderr: '' });
    await raise(AlarmType.CORRUPT, memberID);
    expect(await backUp(second)).toMatchObject({ exitCode: 0, stderr: '' });
    const stderr = expect.stringMatching(/doubtful.*CORRUPT.*--endpoints/s);
    expect(await backUp(first)).toMatchObject({ exitCode: 1, stderr });
    const passedOver = expect.stringMatching(/not backed up.*CORRUPT/);
    expect(await backUp(first, second)).toMatchObject({ exitCode: 0, stderr: passedOver });
    const choice = await chooseMember({
      endpoints: [second, first],
      connect: async (endpoint) =>
        endpoint === first ? client : Promise.reject(new Error('down')),
      callOptions: () => ({}),
      clock: nodePlatform.clock,
      http: { tls: undefined, environment: {} },
    });
    expect(choice).toMatchObject({ endpoint: first });

    const following = run(`backup follow --to=${root}/changes --endpoints=${first},${second}`);
    await until('it has a backup', async () => (await manifestsIn(`${root}/changes`)).length > 0);
    stopCommands();
    expect(await following).toMatchObject({ exitCode: 0 });

    // A file does not say which member it is from.
    await succeed(`snapshot save ${root}/db --endpoints=${second}`);
    expect((await run(`backup run --from=${root}/db --to=${root}/copy`)).exitCode).toBe(1);
    await raise(AlarmType.CORRUPT, 0n);
    await clientOf({ endpoint: second }).get('k');
    expect(await backUp(first, second)).toMatchObject({ exitCode: 1, stderr });
  });
});

it('a damaged leader logs how to get a sound backup', async () => {
  const store = join(await tempDir(), 'store');
  const lines: string[] = [];
  const keep = (...parts: unknown[]): void => void lines.push(JSON.stringify(parts));
  const cluster = await startCluster({
    members: 2,
    flags: [`--backup-to=${store}`, '--backup-schedule=@every 1s'],
    logger: { debug() {}, info() {}, warn() {}, error: keep },
  });
  onTestFinished(() => cluster.stop());
  const leader = cluster.leader ?? expect.fail('there is no leader');
  const { maintenance, cluster: members } = clientOf(leader);
  const memberID = (await maintenance.status()).leader;
  await maintenance.alarm({ action: ACTIVATE, memberID, alarm: AlarmType.CORRUPT });
  await until('it gives advice', () => /doubtful.*etcdkit move-leader/.test(lines.join()));
  const other = (await members.memberList()).members.find(({ ID }) => ID !== memberID);
  await succeed(`move-leader ${other?.ID.toString(16)} --endpoints=${leader.endpoint}`);
  await until('a sound backup follows', async () => !(await manifestsIn(store)).at(-1).doubt);
});

describe('doubtful backups after sound ones', () => {
  const doubt = { doubt: 'a fault' };
  const store = listing(
    [
      backup(1, 10),
      backup(2, 20, [[21, 25, 2.5]]),
      backup(3, 30, [], { verification: { drilledAt: 'then' } }),
      backup(4, 40, [], { ...doubt, verification: { drilledAt: 'then' } }),
      backup(8, 80, [], doubt),
      backup(9, 90, [[91, 95, 9.5]], doubt),
    ],
    9.5,
  );
  const rules = (text: string) => ({ rules: parseKeepRules(text) ?? [] });

  it.each([
    ['a rule', { ...rules('last:3'), withinMillis: 1 }, [1, 2, 3, 4, 8, 9]],
    ['a window', { rules: [], withinMillis: DAY / 4 }, [2, 3, 4, 9]],
  ])('count for nothing in %s, and expire themselves', (_, retention, days) => {
    const kept = judgeBackups(store, retention).filter(({ action }) => action !== 'remove');
    expect(kept.map(({ name }) => name)).toEqual(days.map(nameOf));
  });

  it('do not let the last sound one be pruned by name', () => {
    const selection = { names: [nameOf(3)], tags: [] };
    const retention = { rules: [], withinMillis: undefined };
    expect(judgeSelected(store, retention, selection)).toMatchObject([{ action: 'keep' }]);
  });

  it('do not make the store fresh', () => {
    const problems = (days: number) =>
      windowProblems(store, { windowMillis: 0, maxAgeMillis: days * DAY });
    expect(problems(1)).toEqual([expect.stringContaining('doubtful')]);
    expect(problems(7)).toEqual([]);
  });
});
