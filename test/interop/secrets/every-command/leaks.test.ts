import { rmSync } from 'node:fs';
import { gzipSync } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { compressFrame } from '../../../../src/tools/archives/zstd-library.js';
import { isRealSince, MAIN_RELEASE, realRelease } from '../../../support/real-programs.js';
import { sourceDispatcher } from '../../../support/run-command.js';
import { hasS3Server, S3_KEYS } from '../../../support/s3-server.js';
import { makeTempDir, type TempDir } from '../../../support/temp-dir.js';
import { invocationOf, newPlaces, runInWorker, type Variant } from './invocation.js';
import { leaksOf, PERMITS, type Permit } from './judge.js';
import { PLANTED, SecretSearch } from './planted.js';
import { type Scene, startScene } from './scene.js';
import { isDryRun, type Row, TABLE } from './table.js';
import { hasStrace, type Ran, runTraced } from './traced-run.js';

/*
 * Runs each command with --debug: in every format, with a mistyped flag, a refused login and damaged
 * files, and killed. Then searches its output, its files, the arguments of the programs that it has
 * started, and what the servers have got.
 */

const commands = new Map(
  Object.values(sourceDispatcher('etcdkit').commands).map((command) => [
    command.id.replaceAll(':', ' '),
    command,
  ]),
);
describe('the table of secrets', () => {
  it('has every command, and the dry run of each that has one', () => {
    expect([...new Set(TABLE.map(({ command }) => command))].sort()).toEqual(
      [...commands.keys()].sort(),
    );
    const tried = TABLE.filter(isDryRun).map(({ command }) => command);
    const offered = [...commands].filter(([, { flags }]) => 'dry-run' in flags);
    expect(offered.map(([name]) => name).filter((name) => !tried.includes(name))).toEqual([]);
  });

  it('is searched in base64 and hex, at any position, below another base64 and compressed', async () => {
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
    const frame = await compressFrame(Buffer.from(`${PLANTED.value} `.repeat(1000)));
    expect(search.in(Buffer.concat([Buffer.from('PUT'), frame, Buffer.from('PUT')]))).toEqual([
      'value',
    ]);
    expect(search.in(Buffer.from('password'))).toEqual([]);
  });
});

describe.runIf(isRealSince(7) && hasS3Server && hasStrace)('no secret gets out', () => {
  let directory: TempDir;
  let scene: Scene;
  const maxListeners = process.getMaxListeners();
  const usedPermits = new Set<Permit>();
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

  it.each(TABLE.map((row) => [row.command, row.line, row] as const))(
    'of %s %s',
    async (_command, _line, row) => {
      const leaks = new Map<string, string[]>();
      const needsProcess = row.needsProcess || row.stopAt !== undefined;
      async function attempt(title: string, variant: Variant, killedAt?: string): Promise<Ran> {
        const places = newPlaces(scene, row);
        const invocation = await invocationOf(scene, row, variant, places);
        const isTraced = needsProcess || killedAt !== undefined || title === 'as a process';
        let ran = isTraced
          ? await runTraced(invocation, places.top, killedAt)
          : await runInWorker(invocation);
        if (killedAt !== undefined) {
          expect.soft(ran.exitCode, `${title}: ${ran.output}`).not.toBe(0);
          // What is left is private, as the modes show, and must be gone after the next run.
          const next = await runTraced(invocation, places.top);
          ran = { ...ran, output: Buffer.concat([ran.output, next.output]) };
        }
        for (const leak of leaksOf(scene, row, ran, places, usedPermits))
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
    expect(PERMITS.filter((permit) => hasRun(permit.name) && !usedPermits.has(permit))).toEqual([]);
  });
});
