import { chmod, readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { describe, expect, it } from 'vitest';
import type { ProgramName } from '../../src/cli/catalog/programs.js';
import { runCommandLine } from '../../src/cli/program/main.js';
import { CHEAP_HASHES, PATIENT_FLAGS } from '../support/patience.js';
import { sourceDispatcher } from '../support/run-command.js';
import { tempDir } from '../support/temp-dir.js';
import { server } from '../tools/cluster/mirror/scene.js';

/** A user with an empty home directory. */
async function user() {
  const HOME = await tempDir();
  const run = async (line: string, variables = {}, program: ProgramName = 'etcdkit') => {
    const result = { stdout: '', stderr: '' };
    const terminal = {
      environment: { HOME, ...variables },
      stdin: Readable.from([]),
      errorIsTerminal: false,
      out: (content: string | Uint8Array) => {
        result.stdout += Buffer.from(content);
      },
      error: (content: string | Uint8Array) => {
        result.stderr += Buffer.from(content);
      },
    };
    const argv = [...line.split(' '), ...PATIENT_FLAGS];
    const exitCode = await runCommandLine(sourceDispatcher(program), argv, terminal);
    return { ...result, exitCode };
  };
  const output = async (line: string, variables = {}) => {
    const { stdout, stderr, exitCode } = await run(line, variables);
    expect(exitCode, `${line}: ${stderr}`).toBe(0);
    return stdout;
  };
  return { HOME, file: join(HOME, '.config/etcdkit/contexts.yaml'), run, output };
}

async function twoClusters() {
  const [me, one, two] = await Promise.all([user(), server(), server([CHEAP_HASHES])]);
  await one.change('a/k=one');
  await two.change('a/k=two');
  await me.output(`context set one --endpoints=${one.endpoint} --read-only`);
  await me.output(`context set two --endpoints=${two.endpoint}`);
  return { ...me, one, two };
}

describe('a context', () => {
  it('is not lost if others are stored at the same time', async () => {
    const { output } = await user();
    const names = ['a', 'b', 'c', 'd', 'e'];
    await Promise.all(names.map((name) => output(`context set ${name} --endpoints=a.invalid:1`)));
    expect((await output('context list')).match(/^[a-e](?= )/gm)?.sort()).toEqual(names);
  });

  it('is stored privately, changed in place and removed', async () => {
    const { file, output, run } = await user();
    await output('context set a --endpoints=a.invalid:1,b.invalid:1 --user=root:007 --cacert=ca');
    await writeFile(file, `# mine\n${await readFile(file, 'utf8')}`);
    await output('context set a --read-only');
    expect((await stat(file)).mode & 0o777).toBe(0o600);
    expect(await readFile(file, 'utf8')).toMatch(/^# mine\n.*root:007/s);
    expect(await output('context list')).toMatch(
      /\na +read-only +root +a.invalid:1,b.invalid:1\n$/,
    );
    expect(JSON.parse(await output('context list -w=json'))).toEqual({
      name: 'a',
      endpoints: ['a.invalid:1', 'b.invalid:1'],
      cacert: join(process.cwd(), 'ca'),
      user: 'root',
      has_password: true,
      read_only: true,
    });
    await chmod(file, 0o644);
    expect((await run('context list')).stderr).toMatch(/may read its passwords\nchmod 600 /);
    await chmod(file, 0o600);
    expect((await run('context set b --user=x')).stderr).toContain('"b" needs endpoints');
    await output('context delete a');
    expect(await output('context list')).toBe('');
    expect((await run('context delete a')).exitCode).toBe(128);
  });

  it('counts only where it is named, and after flags', async () => {
    const { output, run, one, two } = await twoClusters();
    const get = 'get a/k --print-value-only';
    expect(await output(`${get} --context=one`)).toBe('one\n');
    expect(await output(`${get} --endpoints=context:two`)).toBe('two\n');
    expect(await output(`${get} --context=one --endpoints=${two.endpoint}`)).toBe('two\n');
    expect(await run(`${get} --context=two`, { ETCDCTL_ENDPOINTS: one.endpoint })).toMatchObject({
      stdout: '',
      exitCode: 128,
    });
    // The context is read-only, so the write shows that the variable has no effect.
    await output(`put b 1 --endpoints=${two.endpoint}`, { ETCDCTL_CONTEXT: 'one' });
    const elsewhere = `--endpoints=${two.endpoint}`;
    expect((await run(`${get} ${elsewhere} --context=`)).stderr).toContain('must not be empty');
    expect((await run(`${get} ${elsewhere} --context=on`)).stderr).toContain('are: one, two');
    expect((await run(`${get} ${elsewhere} --context=one`, {}, 'etcdctl')).stderr).toContain(
      'unknown flag',
    );
  });

  it('stands for either side of diff and of a mirror, with its own user', async () => {
    const { output, run, two } = await twoClusters();
    const { auth } = two.client;
    await auth.userAdd({ name: 'root', password: 'pw' });
    await auth.userGrantRole('root', 'root');
    await auth.enable();
    await output('context set two --user=root --password=pw');
    expect((await run('diff context:one context:two@2')).stdout).toMatch(/^-one\n\+two$/m);
    expect((await run('make-mirror --context=two context:one --once')).stderr).toContain(
      'the context one is read-only',
    );
    await output('make-mirror --context=one context:two --once');
    await output('diff context:two --context=one');
  });

  it('that is read-only lets no command change anything', async () => {
    const { HOME, output, run, one } = await twoClusters();
    await one.client.lease.grant({ ID: 7n, TTL: 3600 });
    await one.change('a/gone=1', 'a/gone');
    await output(`context set writer --endpoints=${one.endpoint}`);
    await writeFile(join(HOME, 'lines'), 'get a --context writer\nput a 1\n');
    for (const line of [
      ...['put a 1', 'del a/k', 'compaction 2', 'defrag', 'lock a', 'elect a b', 'user add u:p'],
      ...['lease grant 5', 'lease revoke 7', 'lease keep-alive 7', 'lease keep-alive 7 --once'],
      ...['undelete a/ --rev=3', 'conformance', 'check datascale', `batch ${join(HOME, 'lines')}`],
      ...[
        'member remove 1',
        'revert --rev=4 --yes',
        'cp a/k b',
        'mv a/k b',
        'edit a/k',
        'role add r',
        `make-mirror ${one.endpoint} --once --dest-prefix=b --prefix=a`,
      ],
    ]) {
      const { stderr, exitCode } = await run(`${line} --context=one`);
      expect([exitCode > 0, stderr], line).toEqual([true, expect.stringContaining('is read-only')]);
    }
    expect(await one.revision()).toBe(4);
    for (const line of [
      ...[
        'history a/k',
        'history --since=1h',
        'revert --rev=4 --dry-run',
        'undelete a/ --rev=3 --dry-run',
        'alarm list',
        'endpoint health',
        'ls',
      ],
      ...['lease timetolive 7', 'endpoint clients --interval=100ms', `snapshot save ${HOME}/db`],
    ]) {
      await output(`${line} --context=one`);
    }
  });

  it.each([
    ['readonly: true', 'unknown setting "readonly"'],
    ['read-only: ture', 'must be true or false'],
    ['read-only:', 'must be true or false'],
    ['password: [hunter2', 'is not YAML'],
    ['endpoints: b.invalid:1', 'is not YAML'],
  ])('is refused with "%s"', async (line, message) => {
    const { HOME, run } = await user();
    const file = join(HOME, 'file');
    const text = `contexts:\n  a:\n    endpoints: a.invalid:1\n    ${line}\n`;
    await writeFile(file, text, { mode: 0o600 });
    const { stderr, exitCode } = await run(`context list --contexts-file=${file}`);
    expect([exitCode > 0, stderr]).toEqual([true, expect.stringContaining(message)]);
    expect(stderr).not.toContain('hunter2');
  });
});
