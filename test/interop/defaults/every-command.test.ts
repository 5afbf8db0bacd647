import { cpSync, existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { SHORTFALLS } from '../../../src/base/shortfall.js';
import { describeReleases } from '../../support/describe-releases.js';
import { PATIENT_FLAGS } from '../../support/patience.js';
import { type RealEtcd, startRealEtcd } from '../../support/real-etcd.js';
import { runBinary, startBinary } from '../../support/run-binary.js';
import { runLine, sourceDispatcher } from '../../support/run-command.js';
import { makeTempDir, type TempDir, tempDir } from '../../support/temp-dir.js';
import { OUTCOMES, type Outcome, STAGED_ELSEWHERE, WITHOUT_ROW } from './outcome-table.js';

const commands = Object.values(sourceDispatcher('etcdkit').commands).map((command) => ({
  ...command,
  words: command.id.replaceAll(':', ' '),
}));
/** For these, exit code 1 is an answer, so an error exits with 2. */
const LIKE_DIFF = ['diff', 'grep', 'snapshot diff', 'wal grep'];
/** These take over the process. */
const NEEDS_PROCESS = ['exec', 'serve'];

describe('every command', () => {
  const exempt = Object.values(WITHOUT_ROW).flatMap((names) => names.split(', '));

  it('has a row in the table of outcomes, or a reason why it needs none', () => {
    const tested = new Set([
      ...OUTCOMES.map(({ command }) => command),
      ...Object.keys(STAGED_ELSEWHERE),
    ]);
    expect([...tested, ...exempt].sort()).toEqual(commands.map(({ words }) => words).sort());
    expect(Object.values(STAGED_ELSEWHERE).filter((path) => !existsSync(path))).toEqual([]);
  });

  it('that reads a WAL has a row, and one with --overwrite has a row with a conflict', () => {
    const having = (flag: string) =>
      commands.filter(({ flags }) => flag in flags).map(({ words }) => words);
    const conflicts = OUTCOMES.filter(({ kind }) => kind === 'conflict').map((row) => row.command);
    expect(having('overwrite').filter((words) => !conflicts.includes(words))).toEqual([]);
    // `context set` only stores the flag, and the page of `ui` has no exit code.
    expect(having('wal-dir').filter((words) => exempt.includes(words))).toEqual([
      'context set',
      'ui',
    ]);
  });

  it('exits with 128 for a mistyped flag, which is no answer of any command', async () => {
    // These two read their flags as etcd's server does.
    const others = commands.filter(({ words }) => !['serve', 'dump-metrics'].includes(words));
    for (const { words } of others) {
      const { exitCode } = await runLine('etcdkit', [...words.split(' '), '--sumary']);
      expect.soft(exitCode, words).toBe(128);
    }
    expect((await runLine('etcdctl', ['get', '--sumary'])).exitCode).toBe(1);
  });
});

describeReleases('a command that cannot do all its work', ['main'], (release) => {
  let directory: TempDir;
  let cluster: RealEtcd;
  let places: Record<string, string>;

  const contents = () => `${cluster.ctl(['get', '', '--prefix', '-w=fields'])}`;

  function changeByte(path: string, text: string): void {
    const bytes = readFileSync(path);
    expect(bytes.includes(text), `${path} has ${text}`).toBe(true);
    for (let at = bytes.indexOf(text); at >= 0; at = bytes.indexOf(text)) bytes[at] = 0x58;
    writeFileSync(path, bytes);
  }

  beforeAll(async () => {
    directory = await makeTempDir();
    const names = ['WHOLE', 'NO_WAL', 'TORN_WAL', 'SNAPSHOT', 'DAMAGED', 'LOST_END', 'KEYS'];
    const at = (name: string) => join(directory.path, name.toLowerCase());
    places = Object.fromEntries(names.map((name) => [name, at(name)]));

    const source = await startRealEtcd({ release, dataDir: at('WHOLE') });
    const backUp = async () => {
      const argv = ['backup', 'run', `--to=${at('LOST_END')}`, `--endpoints=${source.endpoint}`];
      expect((await runLine('etcdkit', [...argv, ...PATIENT_FLAGS])).exitCode).toBe(0);
    };
    const shop = { apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'shop' } };
    source.ctl(['put', '/registry/namespaces/shop', JSON.stringify(shop)]);
    source.ctl(['put', '/old/a', 'in-the-middle']);
    await backUp();
    for (const line of [
      'put /app/color red',
      'role add reader',
      'role grant-permission reader read /app/ --prefix',
      'user add alice --no-password',
      'user grant-role alice reader',
    ])
      source.ctl(line.split(' '));
    await backUp();
    source.ctl(['snapshot', 'save', at('SNAPSHOT')]);
    await source.terminate();

    for (const copy of ['NO_WAL', 'TORN_WAL']) cpSync(at('WHOLE'), at(copy), { recursive: true });
    rmSync(join(at('NO_WAL'), 'member/wal'), { recursive: true });
    const wal = join(at('TORN_WAL'), 'member/wal');
    changeByte(
      join(wal, `${readdirSync(wal).find((name) => name.endsWith('.wal'))}`),
      'in-the-middle',
    );
    cpSync(at('SNAPSHOT'), at('DAMAGED'));
    changeByte(at('DAMAGED'), 'in-the-middle');
    const manifests = readdirSync(at('LOST_END')).filter((name) => name.endsWith('.json'));
    writeFileSync(join(at('LOST_END'), `${manifests.sort().at(-1)}`), '{');
    writeFileSync(at('KEYS'), '{"/app/color": "red", "/app/new": "1"}');

    cluster = await startRealEtcd({ release });
    for (const line of [
      'put /app/color white',
      'put /app/size 1',
      'put /app/color grey',
      'put /app/color green',
      'put /app/color blue',
      'compaction 4',
    ])
      cluster.ctl(line.split(' '));
    places.CLUSTER = cluster.endpoint;
  });
  afterAll(() => Promise.all([cluster.stop(), directory.remove()]));

  async function run({ command, line }: Outcome, flags: readonly string[]) {
    const all: Record<string, string> = { ...places, OUT: join(await tempDir(), 'out') };
    const words = line
      .split(' ')
      .map((word) => word.replace(/[A-Z_]{3,}/, (name) => `${all[name]}`));
    if (NEEDS_PROCESS.includes(command)) return runBinary('etcdkit', [command, ...words]);
    const connection = [`--endpoints=${cluster.endpoint}`, ...PATIENT_FLAGS];
    const own = command === 'doctor' ? [] : connection;
    return runLine('etcdkit', [...command.split(' '), ...words, ...own, ...flags]);
  }

  it('exits with 7 when it is stopped after it has gone past damage: wal follow', async () => {
    const argv = ['wal', 'follow', `${places.TORN_WAL}`, '--start-index=1'];
    const follower = startBinary('etcdkit', argv);
    await follower.until('alice');
    follower.child.kill('SIGTERM');
    expect((await follower.done).exitCode).toBe(SHORTFALLS['missing-in-log'].exitCode);
  });

  it.each(OUTCOMES)('exits with the code of $kind: $command $line', async (row) => {
    const { exitCode } = SHORTFALLS[row.kind];
    const wanted = exitCode === 1 && LIKE_DIFF.includes(row.command) ? 2 : exitCode;
    const before = contents();
    const text = await run(row, []);
    expect(text.exitCode, `${text.stdout}${text.stderr}`).toBe(wanted);
    const { formats = [] } = commands.find(({ words }) => words === row.command) ?? {};
    if (formats.includes('json') && !row.isPlainFailure) {
      const json = await run(row, ['-w=json']);
      const last = `${json.stderr}`.trim().split('\n').at(-1) ?? '';
      expect(json.exitCode, `${json.stderr}`).toBe(wanted);
      expect(last).toMatch(/^\{"error":\{"code":"incomplete"/);
      expect(JSON.parse(last).error.shortfalls[0].kind).toBe(row.kind);
    }
    // All these shortfalls are known before the first write.
    expect(contents()).toBe(before);
  });
});
