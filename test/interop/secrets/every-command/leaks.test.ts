import { lstatSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { gzipSync } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { freePort } from '../../../support/loopback.js';
import { PATIENT_FLAGS } from '../../../support/patience.js';
import { isRealSince, MAIN_RELEASE, realRelease } from '../../../support/real-programs.js';
import { runLine, sourceDispatcher } from '../../../support/run-command.js';
import { hasS3Server, S3_KEYS } from '../../../support/s3-server.js';
import { makeTempDir, type TempDir } from '../../../support/temp-dir.js';
import { PLANTED, type SecretName, SecretSearch, writtenPart } from './planted.js';
import { copyTree, type Scene, startScene } from './scene.js';
import { MAY_APPEAR, type Place, type Row, TABLE } from './table.js';
import { hasStrace, type Invocation, type Ran, runTraced } from './traced-run.js';

const commands = new Map(
  Object.values(sourceDispatcher('etcdkit').commands).map((command) => [
    command.id.replaceAll(':', ' '),
    command,
  ]),
);
/** Files without data or keys, which other users must be able to read. */
const PUBLIC_FILE = /\.prom|\.crt|\.service|\.env|etcd\.yaml|README/;
const WITHOUT_DEBUG = ['serve', 'gateway start'];
const FAILED = /error|failed|refused|denied/i;

const permits = MAY_APPEAR.flatMap(([secret, place, , names]) =>
  names.split(', ').map((name) => ({ secret, place, name })),
);
const isDryRun = ({ line }: Row): boolean => line.includes('--dry-run');

describe('the table of secrets', () => {
  it('has every command, and the dry run of each that has one', () => {
    expect([...new Set(TABLE.map(({ command }) => command))].sort()).toEqual(
      [...commands.keys()].sort(),
    );
    const tried = TABLE.filter(isDryRun).map(({ command }) => command);
    const offered = [...commands].filter(([, { flags }]) => 'dry-run' in flags);
    expect(offered.map(([name]) => name).filter((name) => !tried.includes(name))).toEqual([]);
  });

  it('is searched in base64 and hex, at any position, below another base64 and in gzip', () => {
    const search = new SecretSearch({
      ...PLANTED,
      identity: 'I'.repeat(32),
      'TLS key': 'key'.repeat(9),
    });
    for (const before of ['', 'a', 'ab']) {
      const text = `${before}${PLANTED.password}.`;
      const hex = Buffer.from(text).toString('hex');
      for (const form of [text, hex, btoa(text), btoa(before + btoa(text))])
        expect(search.in(Buffer.from(form))).toEqual(['password']);
    }
    expect(search.in(gzipSync(PLANTED.value))).toEqual(['value']);
    expect(search.in(Buffer.from('password'))).toEqual([]);
  });
});

describe.runIf(isRealSince(7) && hasS3Server && hasStrace)('no secret gets out', () => {
  let directory: TempDir;
  let scene: Scene;
  const maxListeners = process.getMaxListeners();
  const usedPermits = new Set<(typeof permits)[number]>();
  const ranRows = new Set<Row>();

  beforeAll(async () => {
    // Some commands listen for signals until their process ends, which here is the worker.
    process.setMaxListeners(0);
    directory = await makeTempDir();
    for (const [name, value] of Object.entries(S3_KEYS)) vi.stubEnv(name, value);
    scene = await startScene(directory.path, realRelease(4) ?? MAIN_RELEASE);
  });
  afterAll(async () => {
    process.setMaxListeners(maxListeners);
    vi.unstubAllEnvs();
    await scene?.stop();
    await directory.remove();
  });

  /** The directories of one run. `out` is also its home. */
  function newPlaces({ line, copied }: Row) {
    const top = mkdtempSync(join(directory.path, 'run-'));
    const [out, temporary] = [join(top, 'out'), join(top, 'tmp')];
    for (const path of [out, temporary]) mkdirSync(path);
    if (copied !== undefined) copyTree(join(scene.inputs, copied), join(out, copied));
    if (line.includes('OUT/existing')) writeFileSync(join(out, 'existing'), '', { mode: 0o644 });
    return { top, out, temporary };
  }
  type Places = ReturnType<typeof newPlaces>;

  interface Variant {
    /** How the cluster and its login are given. */
    readonly login: 'context' | 'variables' | 'flags' | 'refused';
    readonly flags?: readonly string[];
    readonly isDamaged?: boolean;
  }

  async function invocationOf(row: Row, variant: Variant, places: Places): Promise<Invocation> {
    const { login, flags = [], isDamaged } = variant;
    const inputs = isDamaged ? scene.damaged : scene.inputs;
    const values: Record<string, string> = {
      ...(await scene.reset()),
      IN: inputs,
      OUT: places.out,
    };
    const words: string[] = [];
    for (const word of row.line.split(' ').filter(Boolean)) {
      if (word.includes('FREE')) values.FREE = `127.0.0.1:${await freePort()}`;
      words.push(word.replace(/\b[A-Z_]{2,}\b/, (name) => values[name] ?? name));
    }
    const refused = login === 'refused' && { user: `root:${PLANTED['refused password']}` };
    const settings = Object.entries(row.isOnline ? { ...scene.connection, ...refused } : {});
    const connection = {
      context: row.isOnline ? ['--context=prod', `--contexts-file=${inputs}/contexts.yaml`] : [],
      variables: [],
      flags: settings.map(([name, value]) => `--${name}=${value}`),
    }[login === 'refused' ? 'flags' : login];
    const variables = settings.map(([name, value]) => [`ETCDCTL_${name.toUpperCase()}`, value]);
    const debug = WITHOUT_DEBUG.includes(row.command) ? [] : ['--debug'];
    const patience = row.isOnline ? PATIENT_FLAGS : [];
    const mayFail = isDamaged || login === 'refused';
    return {
      argv: [...row.command.split(' '), ...debug, ...connection, ...patience, ...flags, ...words],
      environment: {
        PATH: process.env.PATH ?? '',
        HOME: places.out,
        TMPDIR: places.temporary,
        NODE_OPTIONS: `--require=${join(import.meta.dirname, '../../../support/loopback-only.cjs')}`,
        EDITOR: 'printf edited >',
        ...S3_KEYS,
        ...(login === 'variables' && Object.fromEntries(variables)),
        ...row.environment,
      },
      stdin: row.stdin ?? '',
      stopAt:
        row.stopAt && mayFail
          ? new RegExp(`${row.stopAt.source}|${FAILED.source}`, 'i')
          : row.stopAt,
    };
  }

  /** A process takes far longer to start than most commands take to run. */
  async function runInWorker({ argv, environment, stdin }: Invocation): Promise<Ran> {
    const saved = { HOME: process.env.HOME, TMPDIR: process.env.TMPDIR };
    for (const name of Object.keys(saved)) vi.stubEnv(name, environment[name]);
    try {
      const { stdout, stderr, exitCode } = await runLine('etcdkit', argv, { environment, stdin });
      return { output: Buffer.concat([stdout, stderr]), exitCode };
    } finally {
      for (const [name, value] of Object.entries(saved)) vi.stubEnv(name, value);
    }
  }

  const filesIn = (top: string): string[] =>
    readdirSync(top, { recursive: true, encoding: 'utf8' })
      .map((name) => join(top, name))
      .filter((path) => lstatSync(path).isFile());

  /** Says what a run has let out, in words. */
  function leaksOf(row: Row, { output, trace }: Ran, { top, out, temporary }: Places): string[] {
    const { search } = scene;
    const leaks: string[] = [];
    const judge = (place: Place, secrets: readonly SecretName[], where: string = place): void => {
      for (const secret of secrets) {
        const permit = permits.find(
          (each) =>
            each.secret === secret &&
            each.place === place &&
            `${row.command} `.startsWith(`${each.name} `),
        );
        if (permit === undefined || isDryRun(row)) leaks.push(`${secret} in ${where}`);
        else usedPermits.add(permit);
      }
    };
    judge('output', search.in(output));
    judge('arguments', search.in(Buffer.from(trace?.children ?? '')));
    for (const [place, sent] of Object.entries(scene.sent()))
      judge(place as Place, search.in(sent));
    for (const path of [...filesIn(out), ...filesIn(temporary)]) {
      const [secrets, name] = [search.in(writtenPart(path)), relative(top, path)];
      const isTemporary = /^tmp\/|\/\.(?!config)/.test(name);
      judge(isTemporary ? 'temporary files' : 'files', secrets, name);
      if (secrets.length > 0 && lstatSync(path).mode & 0o077) leaks.push(`others can read ${name}`);
    }
    for (const { path, mode, isDirectory } of trace?.created ?? []) {
      const name = relative(top, path);
      const isPublic = name.startsWith('out/') && (isDirectory || PUBLIC_FILE.test(name));
      // A directory that is private hides its subdirectories, and the cache of code has no data.
      const isHarmless =
        (isDirectory && name.split('/').length > 2) || /compile-cache|^\/(dev|proc)\//.test(path);
      if (mode & 0o077 && !isPublic && !isHarmless)
        leaks.push(`${name} is created with the mode ${mode.toString(8)}`);
    }
    return leaks;
  }

  it.each(TABLE.map((row) => [row.command, row.line, row] as const))(
    'of %s %s',
    async (_command, _line, row) => {
      const leaks = new Map<string, string[]>();
      const needsProcess = row.needsProcess || row.stopAt !== undefined;
      async function attempt(title: string, variant: Variant, killedAt?: string): Promise<Ran> {
        const places = newPlaces(row);
        const invocation = () => invocationOf(row, variant, places);
        const isTraced = needsProcess || killedAt !== undefined || title === 'as a process';
        let ran = isTraced
          ? await runTraced(await invocation(), places.top, killedAt)
          : await runInWorker(await invocation());
        if (killedAt !== undefined) {
          expect.soft(ran.exitCode, `${title}: ${ran.output}`).not.toBe(0);
          // What is left is private, as the modes show, and must be gone after the next run.
          const next = await runTraced(await invocation(), places.top);
          ran = { ...ran, output: Buffer.concat([ran.output, next.output]) };
        }
        for (const leak of leaksOf(row, ran, places))
          leaks.set(leak, [...(leaks.get(leak) ?? []), title]);
        rmSync(places.top, { recursive: true });
        return ran;
      }
      const expectWork = (title: string, { output, exitCode }: Ran): void => {
        // As in etcdctl, some answers have no form in `-w fields`.
        if (title === 'fields' && output.includes('fields not supported')) return;
        if (row.stopAt) expect.soft(`${output}`, title).toMatch(row.stopAt);
        else expect.soft(exitCode, `${title}: ${output}`.slice(-1500)).toBe(row.exitCode ?? 0);
      };

      const first = await attempt('as a process', { login: 'context' });
      expectWork('as a process', first);
      const { created = [], halfway } = first.trace ?? {};
      if (row.temporary) expect(created.map(({ path }) => path).join()).toMatch(row.temporary);
      for (const format of row.formats ?? commands.get(row.command)?.formats ?? []) {
        const flags = [`-w=${format}`];
        expectWork(format, await attempt(format, { login: 'variables', flags }));
      }
      const mistyped = await attempt('mistyped', { login: 'flags', flags: ['--sumary'] });
      expect.soft(mistyped.exitCode).not.toBe(0);
      if (row.isOnline) await attempt('refused', { login: 'refused' });
      if (row.line.includes('IN/')) await attempt('damaged', { login: 'flags', isDamaged: true });
      // A command that moves and removes no file leaves nothing else behind when it is killed.
      if (halfway !== undefined) await attempt('killed', { login: 'context' }, halfway);

      const found = [...leaks].map(([leak, titles]) => `${leak} (${titles.join(', ')})`);
      expect(found, found.join('; ')).toEqual([]);
      ranRows.add(row);
    },
  );

  it('and the list of exceptions has none that is not needed', () => {
    const hasRun = (name: string) =>
      TABLE.every((row) => !row.command.startsWith(name) || ranRows.has(row));
    expect(permits.filter((permit) => hasRun(permit.name) && !usedPermits.has(permit))).toEqual([]);
  });
});
