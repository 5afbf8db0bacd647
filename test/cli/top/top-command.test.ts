import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { Client } from '../../../src/client/client.js';
import Top from '../../../src/commands/top.js';
import { startEtcd, type TestEtcd } from '../../../src/testing.js';
import { refusingEndpoint } from '../../support/refusing-endpoint.js';
import { runCommand } from '../../support/run-command.js';
import { makeTempDir, type TempDir } from '../../support/temp-dir.js';

let directory: TempDir;
let etcd: TestEtcd;
let dataDirectory: string;

beforeAll(async () => {
  directory = await makeTempDir();
  dataDirectory = join(directory.path, 'data');
  etcd = await startEtcd({ storage: { directory: dataDirectory } });
  const client = new Client({ endpoints: [etcd.endpoint] });
  for (const name of ['a/1', 'a/2', 'b', 'c\u0007'])
    await client.kv.put({ key: Buffer.from(name) });
  client.close();
});
afterAll(async () => {
  await etcd.stop();
  await directory.remove();
});

const top = (...argv: string[]) =>
  runCommand(Top, [`--endpoints=${etcd.endpoint}`, '--interval=500ms', ...argv]);

it('prints the state of a cluster once if the output is not a terminal', async () => {
  const text = await top();
  expect(text.exitCode).toBe(0);
  expect(text.stdout).toMatch(
    /^1 member, leader default, term \d+ .*\nrevision 5, 0\/s +4 keys .*\n\nMEMBER +ROLE.*\ndefault +leader +3\.7\.1 /,
  );
  const { stdout } = await top('-w', 'json');
  const { members, revisions_per_second } = JSON.parse(stdout);
  expect(revisions_per_second).toBe(0);
  expect(members).toMatchObject([{ name: 'default', role: 'leader', revision: 5, keys: 4 }]);
});

it('prints the keys of a cluster or a file', async () => {
  const expected = ['REVISION +VERSION +KEY', ' +a/', ' +4 +1 +b', ' +5 +1 +"c\\\\a"', ''].join(
    '\\n',
  );
  for (const source of [['--prefix='], [dataDirectory], [etcd.endpoint, '--prefix=']]) {
    const { stdout, stderr, exitCode } = await top(...source);
    expect(stdout).toMatch(new RegExp(`^ *${expected}$`));
    expect([stderr, exitCode]).toEqual(['', 0]);
  }
  const inside = await top(dataDirectory, '-w', 'json', '--prefix', 'a');
  expect(inside.stdout).toBe('{"prefix":"a/"}\n');
  const keys = await top(dataDirectory, '-w', 'json', '--prefix', 'a/2');
  expect(JSON.parse(keys.stdout)).toEqual({
    key: 'a/2',
    create_revision: 3,
    mod_revision: 3,
    version: 1,
  });
});

it('reports invalid arguments, a missing file and an unreachable cluster', async () => {
  expect(await top('a', 'b')).toMatchObject({ exitCode: 128 });
  expect(await top('--interval', '10ms')).toMatchObject({ exitCode: 128 });
  expect(await top('missing.db')).toMatchObject({ exitCode: 6, stdout: '' });
  const unreachable = await runCommand(Top, [
    `--endpoints=${await refusingEndpoint()}`,
    '--command-timeout=300ms',
  ]);
  expect(unreachable.stderr).toContain('connection refused');
});
