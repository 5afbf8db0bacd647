import { spawnSync } from 'node:child_process';
import { mkdir, symlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import * as fc from 'fast-check';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import { readText } from '../../../src/tools/doctor/collect/settings/launch.js';
import {
  installedUnit,
  unitFilesOf,
} from '../../../src/tools/doctor/collect/settings/unit-files.js';
import { systemdVariables } from '../../../src/tools/pods/systemd/environment-file.js';
import { Unit } from '../../../src/tools/pods/systemd/unit.js';
import { SEED } from '../../support/scale.js';
import { tempDir } from '../../support/temp-dir.js';

const hasSystemd = !spawnSync('systemd-analyze', ['--version']).error;
const DIRECTORIES = ['etc', 'run', 'usr/lib'].map((top) => `${top}/systemd/system`);
/** Reads files with the parser of `EnvironmentFile=`, and prints their variables. */
const GENERATOR = '/usr/lib/systemd/user-environment-generators/30-systemd-environment-d-generator';

async function put(path: string, text: string): Promise<string> {
  await mkdir(dirname(path), { recursive: true });
  await writeFile(path, text, { mode: 0o644 });
  return path;
}

const textOf = (...pieces: string[]) =>
  fc.array(fc.constantFrom(...pieces), { maxLength: 6 }).map((chosen) => chosen.join(''));

/** Undoes the quoting with which systemd prints a word. */
function unquoted(word: string): string {
  if (!word.startsWith('"')) return word;
  const controls: Record<string, string> = { t: '\t', n: '\n' };
  return word.slice(1, -1).replace(/\\(.)/g, (_, letter: string) => controls[letter] ?? letter);
}

const COMMAND = textOf(
  ...[' --a=1', ' "b c"', " --d='e f'g", ' h#i', ' # j', ' k;l', ' >m', ' $N', ' %p%i', ' 5%%'],
  ...[' \\\n', ' \\\n# note\n', ' \\\n ; note \\\n', ' \\ \n', ' \\\\\n', ' \\\n\n', '\\\r\n'],
  ...[' "o \\\n p"', " 'q\\tr'", ' \\x41\\s\\101', ' \\q', ' ""', ' "open'],
);
const OTHER_LINES = textOf(
  ...['Environment=A=1 "B=2 3"\n', 'Environment = A="4 5" 6 C=%N\n', 'Environment=\n'],
  ...['Environment=D=7 E=\\q F=8\n', 'environment=G=9\n', '#Environment=H=1 \\\n', 'User=one\n'],
  ...[
    'User=\n',
    '[Install]\nUser=two\n[Service]\n',
    'EnvironmentFile=-/%p\n',
    'EnvironmentFile=\n',
  ],
  ...['ExecStart=\nExecStart=-/bin/true again\n'],
);
const DROP_IN = fc.record({
  directory: fc.constantFrom(...DIRECTORIES),
  ending: fc.constantFrom('-db@x', '-db@', '-'),
  file: fc.constantFrom('a.conf', 'b.conf', 'c.conf.bak'),
  lines: fc.oneof({ weight: 9, arbitrary: OTHER_LINES }, fc.constant('ExecStart=/bin/true 2\n')),
});

describe.skipIf(!hasSystemd)("systemd's own parser", () => {
  it('agrees on generated units and their drop-ins', async () => {
    const root = await tempDir();
    const arbitrary = fc.tuple(OTHER_LINES, COMMAND, fc.array(DROP_IN, { maxLength: 3 }));
    const paths = new Map<string, string>();
    for (const [before, command, dropIns] of await fc.sample(arbitrary, {
      seed: SEED,
      numRuns: 200,
    })) {
      const stem = `u${paths.size}`;
      const name = `${stem}-db@x.service`;
      const text = `[Service]\n${before}ExecStart=\nExecStart=/bin/true${command}\n`;
      paths.set(name, await put(join(root, 'usr/lib/systemd/system', name), text));
      for (const { directory, ending, file, lines } of dropIns) {
        await put(join(root, directory, `${stem}${ending}.service.d`, file), `[Service]\n${lines}`);
      }
    }
    const SYSTEMD_UNIT_PATH = DIRECTORIES.map((each) => join(root, each)).join(':');
    const { stdout } = spawnSync('systemd-analyze', ['verify', '--man=no', ...paths.keys()], {
      env: { PATH: process.env.PATH, SYSTEMD_UNIT_PATH, SYSTEMD_LOG_LEVEL: 'debug' },
      cwd: root,
      encoding: 'utf8',
      maxBuffer: 2 ** 26,
    });
    const dumps = stdout.split(/(?:->|→) Unit /);
    expect(dumps.length).toBeGreaterThan(paths.size / 2);
    for (const [name, path] of paths) {
      const files = await unitFilesOf(nodeFs, path, (await readText(nodeFs, path)) ?? '');
      const [unit, shown] = [new Unit(files), JSON.stringify(files.files)];
      const dump = dumps.find((each) => each.startsWith(`${name}:`));
      const isRefused = unit.misreadings.some(({ problem }) =>
        /refuses|does not run/.test(problem),
      );
      expect(isRefused, shown).toBe(dump === undefined);
      if (dump === undefined) continue;
      const values = (field: string) =>
        [...dump.matchAll(new RegExp(`^\\s+${field}: (.*)`, 'gm'))].map(([, value = '']) => value);
      const ours = {
        words: unit.command.words.map(({ text }) => text),
        variables: Object.fromEntries(unit.variables.map(({ name, value }) => [name, value])),
        files: unit.values('EnvironmentFile'),
        user: unit.values('User').at(-1),
      };
      expect(ours, shown).toEqual({
        words: values('Command Line')[0]
          ?.match(/"(\\.|[^"\\])*"|\S+/g)
          ?.map(unquoted),
        variables: Object.fromEntries(values('Environment').map((each) => each.split('='))),
        files: values('EnvironmentFile'),
        user: values('User')[0],
      });
    }
  });

  it('agrees on generated files of variables', async () => {
    const root = await tempDir();
    const value = textOf(
      'a',
      ' ',
      '"b c"',
      "'d\\e'",
      ' # f',
      '\\\ng',
      '"h\\"\\i"',
      '\\ ',
      '"j\nk"',
      '"',
    );
    const start = fc.constantFrom('@=', ' @ = ', 'export @=', '#@=\n', '; @=\n');
    const ours: Record<string, string> = {};
    const samples = await fc.sample(fc.tuple(start, value), { seed: SEED, numRuns: 200 });
    samples.push(['@=', 'a\\  ']);
    for (const [at, parts] of samples.entries()) {
      const text = `${parts.join('').replace('@', `TRIED_${at}`)}\nTRIED_AFTER_${at}=1\n`;
      await put(join(root, 'environment.d', `${at}.conf`), text);
      // The generator prints no empty variables.
      for (const { name, value } of systemdVariables('', text).variables)
        if (value) ours[name] = value;
    }
    const { stdout } = spawnSync(GENERATOR, { env: { XDG_CONFIG_HOME: root }, encoding: 'utf8' });
    const theirs = [...stdout.matchAll(/^(TRIED_\w+)=(.+)/gm)];
    expect(ours).toEqual(
      Object.fromEntries(theirs.map(([, name, text = '']) => [name, unquoted(text)])),
    );
  });
});

it('a running systemd says which files a unit has', async () => {
  const root = await tempDir();
  const unit = await put(join(root, 'unit'), '[Service]\nUser=one\n');
  const dropIn = await put(join(root, 'drop-in'), '[Service]\nUser=two\n');
  await symlink('/dev/null', join(root, 'masked'));
  const answer = `FragmentPath=${unit}\nDropInPaths=${dropIn} ${root}/masked\nNeedDaemonReload=no`;
  await writeFile(join(root, 'systemctl'), `#!/bin/sh\necho '${answer}'`, { mode: 0o755 });
  vi.stubEnv('PATH', root);
  onTestFinished(() => void vi.unstubAllEnvs());
  const files = await installedUnit(nodeFs, 'store.service');
  expect(files && new Unit(files).values('User')).toEqual(['one', 'two']);
});
