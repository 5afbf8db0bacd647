/** A read that exits with 0 has given the whole answer, to the question that was meant. */

import { cp, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { splitLine } from '../../../src/cli/program/batch/split-line.js';
import { openSource, ShortfallError } from '../../../src/tools.js';
import { jsonObject } from '../../support/kubernetes-objects.js';
import { hasRealEtcd, type RealEtcd, startRealEtcd } from '../../support/real-etcd.js';
import { realRelease } from '../../support/real-programs.js';
import { runLine } from '../../support/run-command.js';
import { tempDir } from '../../support/temp-dir.js';

async function run(words: readonly string[], outIsTerminal = false) {
  const { stdout, stderr, exitCode } = await runLine('etcdkit', words, { outIsTerminal });
  return { stdout: `${stdout}`, stderr: `${stderr}`, exitCode };
}

const on = ({ endpoint }: RealEtcd, line: string, outIsTerminal = false) =>
  run([...line.split(' '), `--endpoints=${endpoint}`], outIsTerminal);

/** Runs the command lines that a message offers. */
async function runOffered(message: string) {
  const results = [];
  for (const [, line = ''] of message.matchAll(/^ {2}etcdkit (.*)$/gm))
    results.push(await run(splitLine(line)));
  return results;
}

async function started(...options: Parameters<typeof startRealEtcd>): Promise<RealEtcd> {
  const etcd = await startRealEtcd(...options);
  onTestFinished(() => etcd.stop());
  return etcd;
}

describe.skipIf(!hasRealEtcd)('a data directory whose WAL lies elsewhere', () => {
  it('is no proof of the latest state, unless the WAL or the database file is named', async () => {
    const wal = join(await tempDir(), 'log');
    const flags = [`--wal-dir=${wal}`];
    const first = await started({ flags });
    const { dataDir, ports } = first;
    const [database, saved] = [join(dataDir, 'member', 'snap', 'db'), `${wal}.saved`];
    first.ctl(['put', '/primary', 'db1']);
    await first.terminate();
    await cp(database, saved);
    const second = await started({ flags, dataDir, ports });
    second.ctl(['put', '/primary', 'db2']);
    await second.kill();
    await cp(saved, database);

    const get = (...more: string[]) => run(['get', '/primary', '--print-value-only', ...more]);
    const from = `--from=${dataDir}`;
    expect(await get(from)).toMatchObject({ stdout: 'db1\n', exitCode: 7 });
    expect((await run(['diff', from, `--to=${saved}`])).exitCode).toBe(7);
    expect(await get(from, ...flags)).toEqual({ stdout: 'db2\n', stderr: '', exitCode: 0 });
    for (const accepted of [[`--from=${database}`], [from, '--rev=2']])
      expect(await get(...accepted)).toEqual({ stdout: 'db1\n', stderr: '', exitCode: 0 });

    const walGrep = async (key: string) =>
      (await run(['wal', 'grep', dataDir, key, ...flags])).exitCode;
    expect([await walGrep('/primary'), await walGrep('other.wla')]).toEqual([0, 2]);

    const source = await openSource(dataDir);
    onTestFinished(() => source.close());
    const readAll = async () => {
      for await (const { key } of source.keys()) expect(`${key}`).toBe('/primary');
    };
    await expect(readAll()).rejects.toThrow(ShortfallError);
  });
});

describe.skipIf(!hasRealEtcd)('reading a cluster', () => {
  const SECRET = '/registry/secrets/shop/db';
  let etcd: RealEtcd;
  let directory: string;
  let older: string;
  let newer: string;

  beforeAll(async () => {
    etcd = await startRealEtcd();
    directory = await mkdtemp(join(tmpdir(), 'etcdkit-reading-'));
    [older, newer] = [join(directory, 'older.db'), join(directory, 'newer')];
    const put = (key: string, value: string) => etcd.ctl(['put', key, value]);
    put('/app/color', 'red');
    put('/app/stable', 'x');
    etcd.ctl(['snapshot', 'save', older]);
    put('/app/color', 'green');
    put('/app/gone', 'x');
    etcd.ctl(['compact', '5']);
    put('/app/color', 'pink');
    etcd.ctl(['del', '/app/gone']);
    const data = { password: Buffer.from('hunter2-hunter2').toString('base64') };
    put(SECRET, `${jsonObject('v1', 'Secret', { metadata: { name: 'db' }, data })}`);
    put('/sealed/secrets/shop/api', 'k8s:enc:aescbc:v1:key1:0123456789abcdef0123456789abcdef');
    for (let start = 0; start < 1200; start += 120) {
      const puts = Array.from({ length: 120 }, (_, at) => `put /many/${start + at} x\n`);
      etcd.ctl(['txn'], `\n${puts.join('')}\n\n`);
    }
    etcd.ctl(['snapshot', 'save', newer]);
  });

  afterAll(async () => {
    await etcd.stop();
    await rm(directory, { recursive: true });
  });

  it('history prints what is left of a start that is compacted, and says the loss once', async () => {
    const { stdout, stderr, exitCode } = await on(etcd, 'history /app/color --start-rev=2');
    expect([stdout, exitCode]).toEqual([expect.stringContaining('pink'), 7]);
    expect((stdout + stderr).match(/compacted/g)).toHaveLength(1);
    expect((await on(etcd, 'history /app/color --end-rev=3')).exitCode).toBe(7);
  });

  it.each([
    'history /app/color',
    'history /app/ --prefix',
    'history /app/color --start-rev=6',
    'history /app/stable --start-rev=4',
  ])('%s has not asked for a change that is compacted', async (line) => {
    expect((await on(etcd, line)).exitCode).toBe(0);
  });

  it('grep --history does not take compacted versions for no match', async () => {
    expect(await on(etcd, 'grep red /app/ --history')).toMatchObject({ stdout: '', exitCode: 7 });
    const found = await on(etcd, 'grep green /app/ --history');
    expect(found).toMatchObject({ stdout: '/app/color@4: green\n', exitCode: 7 });
    expect((await run(['grep', 'red', '--history', `--from=${older}`])).exitCode).toBe(0);
  });

  it('ls limits its entries only for a person', async () => {
    const count = async (line: string, isTerminal = false) =>
      (await on(etcd, line, isTerminal)).stdout.match(/\/many\/\d+/g)?.length;
    expect(await count('ls /many/')).toBe(1200);
    expect(await count('ls /many/ -w=jsonl', true)).toBe(1200);
    expect(await count('ls /many/', true)).toBe(1000);
    expect(await count('ls /many/ --limit=0', true)).toBe(1200);
    expect(await count('ls /many/ --limit=5')).toBe(5);
  });

  it('grep finds the contents of a Secret, and prints only its key', async () => {
    const grep = (words: string) => on(etcd, `grep ${words} /registry/`);
    expect(await grep('hunter2')).toEqual({ stdout: `${SECRET}\n`, stderr: '', exitCode: 0 });
    expect((await grep('hunter2 -w=jsonl')).stdout).not.toContain('hunter2');
    expect((await grep('password')).stdout).not.toContain('hunter2');
    expect((await grep('hunter2 --show-secrets')).stdout).toContain('hunter2-hunter2');
    expect(await grep('hidden')).toEqual({ stdout: '', stderr: '', exitCode: 1 });
  });

  it('grep fails if it cannot search a value', async () => {
    const stderr = expect.stringContaining('1 encrypted value was not searched');
    expect(await on(etcd, 'grep absent')).toEqual({ stdout: '', stderr, exitCode: 7 });
    expect((await on(etcd, 'grep absent --keys-only')).exitCode).toBe(1);
  });

  it('get refuses a file as the end of a range, and both lines that it offers run', async () => {
    const refused = await on(etcd, `get /app/color ${older}`);
    expect(refused).toMatchObject({ stdout: '', exitCode: 128 });
    expect(await runOffered(refused.stderr)).toMatchObject([
      { stdout: '/app/color\nred\n', exitCode: 0 },
      { stdout: expect.stringContaining('pink'), exitCode: 0 },
    ]);
    for (const end of [newer, etcd.dataDir, 'bakup.db', etcd.endpoint])
      expect((await on(etcd, `get /app/color ${end}`)).exitCode, end).toBe(128);
  });

  it('get takes other ranges, and any range under the name etcdctl', async () => {
    for (const range of ['/app/a /app/z', '/a /tmp', 'http://a http://z', 'user:1 user:9'])
      expect(await on(etcd, `get ${range}`), range).toMatchObject({ stderr: '', exitCode: 0 });
    const words = ['get', '/app/color', older, `--endpoints=${etcd.endpoint}`];
    expect((await runLine('etcdctl', words)).exitCode).toBe(0);
  });

  it.each(['ls', 'history', 'holders'])('%s FILE is not an empty answer', async (command) => {
    const refused = await on(etcd, `${command} ${older}`);
    expect(refused.exitCode).toBe(128);
    expect(await runOffered(refused.stderr)).toMatchObject([{ exitCode: 0 }, { exitCode: 0 }]);
    expect((await on(etcd, `${command} /absent`)).exitCode).toBe(0);
  });

  it.each([
    ['diff /app/color --rev=5', '+pink', 1],
    ['diff /app/gone --rev=5', '-x', 1],
    ['diff /app/stable --rev=5', '', 0],
    ['diff /app/ --rev=5', '+pink', 1],
    ['grep pink /app/color', '/app/color: pink', 0],
    ['grep red /app/color', '', 1],
    ['grep x /app/gone --rev=5', '/app/gone: x', 0],
    ['data du /many/', '/many/', 0],
    ['top /app/', 'stable', 0],
  ])('%s takes its argument for a key', async (line, text, exitCode) => {
    const stdout = expect.stringContaining(text);
    expect(await on(etcd, line)).toMatchObject({ stdout, exitCode });
  });

  it.each([
    ['diff bakup.db', 2],
    ['diff bakup --rev=5', 2],
    ['grep x bakup.db', 2],
    ['grep x /var/lib/etdc', 2],
    ['grep x backpus/ --rev=5', 2],
    ['data du /var/lib/etdc', 6],
    ['top /var/lib/etdc', 6],
    ['ui /var/lib/etdc', 6],
  ])('%s does not take a mistyped path for a key without a match', async (line, exitCode) => {
    const stderr = expect.stringMatching(/no (such )?file|does not exist/);
    expect(await on(etcd, line)).toMatchObject({ stderr, exitCode });
  });

  it('an argument that exists is a source, and a final slash is a prefix beside --from too', async () => {
    expect((await on(etcd, `diff ${newer}`)).exitCode).toBe(0);
    expect((await on(etcd, `diff /app/ --from=${older}`)).stdout).toContain('+pink');
    expect((await on(etcd, 'history /app/')).stdout).toContain('/app/color');
  });

  it('data du measures the joined source that has the state, in any order', async () => {
    const du = async (...words: string[]) => (await run(['data', 'du', ...words])).stdout;
    const both = [`--from=${newer}`, `--from=${older}`];
    expect(await du(...both)).toBe(await du(newer));
    expect(await du(...both.toReversed())).toBe(await du(newer));
    expect(await du(...both, '--rev=3')).toBe(await du(older));
    const damaged = join(directory, 'damaged');
    await writeFile(damaged, 'no database');
    expect((await run(['data', 'du', `--from=${damaged}`, `--from=${newer}`])).exitCode).not.toBe(
      0,
    );
  });
});

describe.skipIf(!hasRealEtcd)('times that are estimated from the Leases of Kubernetes', () => {
  it('fail an answer only if its keys have changed between the bounds', async () => {
    const etcd = await started();
    const start = Math.floor(Date.now() / 1000) * 1000 - 20_000;
    const at = (second: number) => new Date(start + second * 1000).toISOString();
    const renew = (second: number) => {
      const spec = { holderIdentity: 'cp1', renewTime: at(second).replace('Z', '000Z') };
      const lease = jsonObject('coordination.k8s.io/v1', 'Lease', { spec });
      etcd.ctl(['put', '/registry/leases/kube-system/kube-scheduler', `${lease}`]);
    };
    for (const key of ['/busy', '/quiet']) etcd.ctl(['put', key, 'old']);
    for (const second of [0, 2, 4]) renew(second);
    etcd.ctl(['put', '/busy', 'new']);
    for (const second of [16, 18, 20]) renew(second);
    const file = join(await tempDir(), 'snapshot.db');
    etcd.ctl(['snapshot', 'save', file]);
    const ask = (line: string) => run([...`${line}=${at(10)}`.split(' '), `--from=${file}`]);
    for (const line of [
      'get KEY --time',
      'get KEY --since',
      'ls KEY --time',
      'ls KEY --since',
      'grep . KEY --time',
      'diff KEY --since',
    ]) {
      expect((await ask(line.replace('KEY', '/busy'))).exitCode, line).toBe(7);
      const { stderr, exitCode } = await ask(line.replace('KEY', '/quiet'));
      expect([exitCode, stderr.includes('between')], line).toEqual([0, false]);
    }
    // It shows the bounds of each change, and so claims nothing that it does not know.
    expect(await ask('history /busy --since')).toMatchObject({ stderr: '', exitCode: 0 });
    etcd.ctl(['compact', '9']);
    expect((await on(etcd, `history /busy --since=${at(1)}`)).exitCode).toBe(7);
  });
});

describe.skipIf(!realRelease(5))('a cluster with keys of the v2 API', () => {
  it('does not look empty to ls and grep', async () => {
    const etcd = await started({ release: realRelease(5), flags: ['--enable-v2'] });
    expect((await on(etcd, 'ls /')).exitCode).toBe(0);
    const body = new URLSearchParams({ value: '1' });
    await fetch(`http://${etcd.endpoint}/v2/keys/service/db/initialize`, { method: 'PUT', body });
    for (const line of ['ls /', 'ls /service/d', 'grep initialize']) {
      const { stderr, exitCode } = await on(etcd, line);
      expect([stderr, exitCode], line).toEqual([expect.stringContaining('v2 API'), 7]);
      const [, url = ''] = /curl '(.*)'/.exec(stderr) ?? [];
      expect(await (await fetch(url)).text()).toContain('/service/db/initialize');
    }
    expect((await on(etcd, 'ls /queue/')).exitCode).toBe(0);
  });
});
