import { existsSync } from 'node:fs';
import { readFile, rm, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import Cp from '../../src/commands/cp.js';
import Edit from '../../src/commands/edit.js';
import Holders from '../../src/commands/holders.js';
import Mv from '../../src/commands/mv.js';
import { PATIENT_COMMAND } from '../support/patience.js';
import { runCommand } from '../support/run-command.js';
import { tempDir } from '../support/temp-dir.js';
import { until } from '../support/until.js';
import { server } from '../tools/cluster/mirror/scene.js';
import { stored } from './kubernetes/support.js';

async function cluster() {
  const etcd = await server();
  await etcd.client.lease.grant({ ID: 7n, TTL: 3600 });
  const flags = [`--endpoints=${etcd.endpoint}`, PATIENT_COMMAND];
  return {
    ...etcd,
    run: (command: Parameters<typeof runCommand>[0], ...argv: string[]) =>
      runCommand(command, [...flags, ...argv]),
    /** Returns the result, and the text that the command has kept. */
    async edit(EDITOR: string, ...argv: string[]) {
      const environment = { EDITOR, PATH: process.env.PATH ?? '' };
      const result = await runCommand(Edit, [...flags, 'a/k', ...argv], { environment });
      const path = /^Your text is kept in (.*)$/m.exec(result.stderr)?.[1];
      if (path === undefined) return { ...result, kept: undefined };
      expect((await stat(dirname(path))).mode & 0o777).toBe(0o700);
      const kept = await readFile(path, 'utf8');
      await rm(dirname(path), { recursive: true });
      return { ...result, kept };
    },
  };
}

describe('edit', () => {
  it('writes the text with the lease, and adds no line end', async () => {
    const { edit, change, contents, revision } = await cluster();
    await change('a/k=old@7');
    expect(await edit('true')).toMatchObject({ exitCode: 0, stdout: 'Nothing was changed.\n' });
    expect(await edit('echo dry >', '--dry-run')).toMatchObject({ exitCode: 0, kept: 'dry\n' });
    expect(await revision()).toBe(2);
    expect(await edit('echo new >')).toEqual({
      stdout: '@@ -1,1 +1,1 @@\n-old\n+new\na/k written at revision 3\n',
      stderr: '',
      exitCode: 0,
      kept: undefined,
    });
    expect(await contents()).toEqual(['a/k=new@7']);
  });

  it.each([
    ['fails', 'f() { echo typed > "$1"; return 3; }; f', 'exit status 3', 'typed\n'],
    ['leaves invalid JSON', 'echo {typed >', 'no longer valid JSON', '{typed\n'],
    ['leaves invalid UTF-8', "printf 'a\\377' >", 'not UTF-8', 'a\ufffd'],
    ['leaves nothing', ': >', 'the file is empty', undefined],
  ])('writes nothing and keeps the text if the editor %s', async (_, editor, message, kept) => {
    const { edit, change, revision } = await cluster();
    await change('a/k={}');
    const result = await edit(editor);
    expect(result).toMatchObject({ stderr: expect.stringContaining(message), kept });
    expect([result.exitCode > 0, await revision()]).toEqual([true, 2]);
  });

  it.each(['a/k=other', 'a/k'])('leaves the change %s of another client alone', async (other) => {
    const { edit, change, contents } = await cluster();
    await change('a/k=old');
    const open = join(await tempDir(), 'open');
    const editor = `f() { echo mine > "$1"; : > ${open}; while [ -e ${open} ]; do sleep 0.05; done; }; f`;
    const editing = edit(editor);
    await until('the editor runs', () => existsSync(open));
    await change(other);
    const before = await contents();
    await rm(open);
    expect(await editing).toMatchObject({ exitCode: 7, kept: 'mine\n' });
    expect(await contents()).toEqual(before);
  });

  it('shows the difference of text with the line ends of Windows as text', async () => {
    const { edit, client } = await cluster();
    await client.put('a/k', 'one\r\ntwo\r\n');
    const { stdout } = await edit("printf 'one\\r\\nthree\\r\\n' >");
    expect(stdout).toContain(' one\\r\n-two\\r\n+three\\r\n');
    expect(String((await client.get('a/k'))?.value)).toBe('one\r\nthree\r\n');
  });

  it('refuses a missing key and binary data', async () => {
    const { edit, client } = await cluster();
    expect((await edit('false')).stderr).toContain('a/k does not exist');
    await client.put('a/k', Buffer.of(0xff));
    expect((await edit('false')).stderr).toContain('the value is not text');
  });
});

describe('mv', () => {
  it.each([
    ['a/1 a/1', 'overlap'],
    ['a/ a/sub/ --prefix', 'overlap'],
    ['a/1 a/ --prefix --overwrite --force', 'overlap'],
    ['a/ b --prefix', 'only one prefix ends with "/", so a/x would become bx'],
    ['a/1 a/2', 'in conflict: 1 key (a/2)'],
    ['a b', '--prefix takes all keys'],
    ['a/ b/ --prefix', 'a/pod is a Kubernetes object'],
  ])('refuses %s', async (line, message) => {
    const { run, change, client, revision } = await cluster();
    await change('a/1=one', 'a/2=two');
    await client.put('a/pod', stored('Pod', 'x/pod'));
    const { stderr, exitCode } = await run(Mv, ...line.split(' '));
    expect([exitCode > 0, stderr]).toEqual([true, expect.stringContaining(message)]);
    expect(await revision()).toBe(4);
  });

  it('completes a rename that was interrupted', async () => {
    const { run, change, contents } = await cluster();
    await change('a/1=one@7', 'a/2=two', 'a/3=three');
    expect((await run(Cp, 'a/1', 'b/1')).stdout).toBe('1 key copied\n');
    await change('b/2=two', 'a/2');
    expect(await run(Mv, 'a/', 'b/', '--prefix')).toMatchObject({
      stdout: '2 keys renamed\n',
      exitCode: 0,
    });
    expect(await contents('')).toEqual(['b/1=one@7', 'b/2=two', 'b/3=three']);
  });
});

it('holders lists each holder before its waiters, and a key that blocks a lock', async () => {
  const { run, change, client } = await cluster();
  await client.lease.grant({ ID: 0x1fn, TTL: 600 });
  await change('lead/7=b@7', 'lead/1f=a@31', 'job/note=x', 'job/7=@7', 'data/1f=no lease');
  const spec = {
    holderIdentity: 'n1',
    renewTime: '2026-01-31T12:00:00Z',
    leaseDurationSeconds: 15,
  };
  for (const path of ['kube-system/scheduler', 'kube-node-lease/n1']) {
    await client.put(`/registry/leases/${path}`, stored('Lease', path, { spec }));
  }
  expect(await run(Holders, 'held.db')).toMatchObject({
    exitCode: 128,
    stderr: expect.stringMatching(/holders .*--from.held.db/),
  });
  const { stdout } = await run(Holders);
  expect(
    stdout
      .replace(/ +/g, ' ')
      .replace(/\d+s of/g, 'N of')
      .split('\n'),
  ).toEqual([
    'NAME ROLE LEASE TTL SINCE VALUE',
    '/registry/leases/kube-system/scheduler holder - 15s renewed 2026-01-31T12:00:00Z n1',
    'job holder - - revision 4 (the key job/note)',
    'job waiter 0000000000000007 N of 3600s revision 5',
    'lead holder 0000000000000007 N of 3600s revision 2 b',
    'lead waiter 000000000000001f N of 600s revision 3 a',
    '',
  ]);
  expect(JSON.parse((await run(Holders, 'lead', '--rev=2', '-w=jsonl')).stdout)).toMatchObject({
    name: 'lead',
    role: 'holder',
    value: 'b',
    granted_seconds: 3600,
  });
});
