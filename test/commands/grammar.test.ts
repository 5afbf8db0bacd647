import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { Readable } from 'node:stream';
import { describe, expect, it, onTestFinished } from 'vitest';
import { declaredName } from '../../src/base/flags/declaration.js';
import { parseArguments } from '../../src/cli/args/flag-set.js';
import { TIME_FORMS } from '../../src/cli/args/time-flags.js';
import { splitWords } from '../../src/cli/args/tokens.js';
import { commandExamples } from '../../src/cli/catalog/help.js';
import { declaredFlags } from '../../src/cli/catalog/manifest.js';
import { PROGRAMS } from '../../src/cli/catalog/programs.js';
import { runCommandLine } from '../../src/cli/program/main.js';
import { timeText } from '../../src/tools/sources/time/moment.js';
import { TABLE } from '../e2e/bad-day/table.js';
import { PATIENT_FLAGS } from '../support/patience.js';
import { startBinary } from '../support/run-binary.js';
import { sourceDispatcher } from '../support/run-command.js';
import { tempDir } from '../support/temp-dir.js';
import { server } from '../tools/cluster/mirror/scene.js';

const dispatcher = sourceDispatcher('etcdkit');
const commands = Object.values(dispatcher.commands);
const flagsOf = (id: string) => declaredFlags(dispatcher.commands[id]?.flags ?? {});

/** Revisions: 2 green, 3 size, then the snapshot and the backup, 4 blue, 5 the deletion of size. */
async function scene() {
  const [prod, staging, directory] = await Promise.all([server(), server(), tempDir()]);
  const contexts = { prod: { endpoints: prod.endpoint }, staging: { endpoints: staging.endpoint } };
  await writeFile(`${directory}/contexts`, JSON.stringify({ contexts }), { mode: 0o600 });
  const argvOf = (line: string) => [
    ...['--context=prod', `--contexts-file=${directory}/contexts`, ...PATIENT_FLAGS],
    ...splitWords(line.replace(/(?<!-)\b(snap\.db|backups|out|lines)\b/g, `${directory}/$&`)),
  ];
  /** @param answer what the user types, if there is a terminal */
  const run = async (line: string, environment = {}, answer?: string) => {
    let text = '';
    const add = (content: string | Uint8Array): void => {
      text += Buffer.from(content).toString();
    };
    const stdin = Object.assign(Readable.from([`${answer}\n`]), answer && { isTTY: true });
    const terminal = { environment, stdin, errorIsTerminal: !!answer, out: add, error: add };
    return { code: await runCommandLine(dispatcher, argvOf(line), terminal), text };
  };
  await prod.change('/app/color=green', '/app/size=1');
  await run('snapshot save snap.db');
  await run('backup run --to backups');
  await prod.change('/app/color=blue', '/app/size');
  const values = async () =>
    `${await prod.contents('/')} | ${await staging.contents('/')}`.replaceAll('/app/', '').trim();
  return { prod, staging, directory, argvOf, run, values };
}

describe('what a user guesses from another command', () => {
  it('reads', async () => {
    const { run, directory } = await scene();
    await writeFile(`${directory}/lines`, 'grep blue /app/ --prefix\n');
    for (const [line, shown, code = 0] of [
      ['get /app/color --from snap.db', 'green'],
      ['ls /app/ --from snap.db', 'size'],
      ['ls /app/ --prefix --until now', 'color'],
      ['grep green --from backups', '/app/color'],
      ['batch lines', '/app/color'],
      ['diff /app/ --prefix --since 10m', '+blue', 1],
      ['diff /app/color --from snap.db --to context:prod', '-green', 1],
      ['top /app/ --prefix --from snap.db', 'size'],
      ['top /app/ --from context:prod', 'color'],
      ['data du /app/ --prefix', 'revision 5'],
      ['data du /app/ --prefix --from backups', 'revision 3'],
      ['wait /app/color --gone --from context:staging --timeout 0', ''],
      ['maintain defrag --min-free 0% --dry-run -y -w json', '"plan"'],
      ['watch /app/ --from snap.db', '--from needs an endpoint', 128],
      ['backup restore backups --to context:prod --prefix --overwrite', 'needs a key', 128],
      ['backup restore --from backups --to context:', 'neither a cluster', 128],
      ['backup restore --from backups --to out', 'out'],
      ['wal grep /app/ --prefix --from out', '', 1],
    ] as const) {
      expect.soft(await run(line), line).toEqual({ code, text: expect.stringContaining(shown) });
    }
    expect(existsSync(`${directory}/out/member`)).toBe(true);
  });

  it('means what the usual spelling means', async () => {
    const { run } = await scene();
    const history = 'history /app/ --prefix';
    for (const [line, usual] of [
      [`${history} --last 1`, `${history} --limit 1`],
      [`${history} --rev 3..4`, `${history} --start-rev 3 --end-rev 4`],
      [`${history} --rev 4..`, `${history} --start-rev 4`],
      [`${history} --rev ..3`, `${history} --end-rev 3`],
      [`${history} --rev 0x3`, `${history} --end-rev 3`],
      ['history --rev 3..4', "history '' --prefix --start-rev 3 --end-rev 4"],
      ['top /app/c --separator c', 'top /app/c --separator c --prefix'],
    ] as const) {
      expect.soft(await run(line), line).toEqual({ ...(await run(usual)), code: 0 });
    }
    for (const [line, shown, code] of [
      [`${history} --rev 4..3`, 'a range such as', 128],
      [`${history} --rev ..0`, 'above 0', 128],
      [`${history} --rev 3..4 --start-rev 2`, 'mutually exclusive', 128],
      [`${history} --rev 3..4 --since 1h`, 'mutually exclusive', 128],
      ['diff --rev 3..4', '--rev FIRST --to SECOND', 128],
      ['diff --rev 3 --to 4', '+blue', 1],
      ['top /neither/keys/nor/files/', '/neither/keys/nor/files', 6],
      ['top backups/', '/', 0],
      ['wal', 'dump-logs', 0],
    ] as const) {
      expect.soft(await run(line), line).toEqual({ code, text: expect.stringContaining(shown) });
    }
  });

  it.each([
    ['revert /app/ --prefix --since 10m --yes', '|'],
    ['revert /app/ --since 10m --from backups', '|'],
    ['revert --rev 4 -y', 'color=green |'],
    ['undelete /app/ --prefix --since 10m', 'color=blue,size=1 |'],
    ['undelete /app/ --from backups --keep-existing --yes', 'color=blue,size=1 |'],
    ['undelete /app/ --from snap.db --to context:staging', 'color=blue | color=green,size=1'],
    ['cp /app/ --prefix --to context:staging', 'color=blue | color=blue'],
    ['mv /app/color --to context:staging -y', '| color=blue'],
    [
      'backup restore backups --prefix /app/ --to context:staging',
      'color=blue | color=green,size=1',
    ],
    ['backup restore backups /app/s --prefix --to context:staging', 'color=blue | size=1'],
    ['backup restore /app/s --prefix --from backups --to context:prod -y', 'color=blue,size=1 |'],
    ['put /app/color red -y', 'color=red |'],
    ['del /app/ --prefix --yes', '|'],
  ])('writes: %s', async (line, after) => {
    const { run, values } = await scene();
    const dry = await run(`${line} --dry-run`);
    expect([dry.code, await values()], dry.text).toEqual([0, 'color=blue |']);
    const { code, text } = await run(line, {}, 'y');
    expect([code, await values()], text).toEqual([0, after]);
  });

  it('watches from a time on, unless that is compacted', async () => {
    const { prod, argvOf, run } = await scene();
    const watch = startBinary('etcdkit', argvOf('watch /app/ --prefix --since 10m'));
    onTestFinished(() => void watch.child.kill());
    await watch.until('PUT\n/app/color\ngreen\n');
    await prod.change('/app/color=red');
    await watch.until('red');
    await run('compaction 4');
    expect(await run('watch /app/ --since 10m')).toEqual({
      code: 5,
      text: expect.stringContaining('--rev 5'),
    });
  });

  it('names times as other programs do', async () => {
    const { run } = await scene();
    const local = timeText(Date.now() - 2 * 86_400_000);
    const [, month, day] = new Date(local).toDateString().split(' ');
    for (const flag of [
      ...[
        '2020-01-31',
        'yesterday',
        '-10min',
        '@1580472000',
        '2 hours ago',
        '2.days.ago',
        'Fri Jan 31 12:00:00 2020 +0100',
        '2020/01/31 12:00:00',
        `${month} ${day} 12:00:00`,
      ].map((time) => `--since "${time}"`),
      '--since-time=2020-01-31T12:00:00Z',
    ]) {
      expect
        .soft(await run(`history ${flag}`), flag)
        .toEqual({ code: 0, text: expect.stringContaining('/app/size') });
    }
    expect((await run('history --since 01/02/2020')).code).toBe(128);
  });
});

describe('a slip of the operator', () => {
  it('is named', async () => {
    const { run, values } = await scene();
    for (const [line, shown, code] of [
      ['undelete /app/ --rev 3 --rev 2', '--rev is given more than once', 128],
      ['revert /app/ --start-rev 4 --start-rev 5 --dry-run', 'given more than once', 128],
      ['revert -l a=1 -l b=2 --since 1m', 'takes one value', 128],
      ['mv /app/color --to context:prod --dry-run', 'the same cluster', 128],
      ['revert 4', '"revert --rev 4"', 1],
      ['history', '--limit 20 shows', 128],
      ['history --fields', '/app/size', 0],
      ['context set staging --identity /dev/fd/63', 'stores only its name', 0],
    ] as const) {
      expect.soft(await run(line), line).toEqual({ code, text: expect.stringContaining(shown) });
    }
    expect(await values()).toBe('color=blue |');
  });

  it('leaves a context usable: a tilde that the shell has kept, and no kubeconfig', async () => {
    const { run, directory, values } = await scene();
    const home = { HOME: directory };
    await run(`backup run --to ${directory}/store`);
    await run('context set prod --kubeconfig none --backups=~/store', home);
    await run('compaction 5');
    const { code, text } = await run('revert --rev 4 -y', home);
    expect([code, await values()], text).toEqual([0, 'color=green |']);
  });
});

describe('every command', () => {
  const ofKeys = commands
    .filter(({ section, programs }) => section === 'Key-value commands' && programs.length === 1)
    .map(({ id }) => id);
  // A batch has the flags in its lines, conformance has keys of its own, and make-mirror is etcd's.
  const changing = TABLE.filter(
    ({ changes, command }) => changes && !/^(batch|conformance|make-mirror)$/.test(command),
  ).map(({ command }) => command.replace(' ', ':'));
  const lacking = (ids: readonly string[], name: string) =>
    ids.filter((id) => !declaredName(flagsOf(id), name));

  it('that changes keys has --dry-run, --yes and -y, and --to unless it works in place', () => {
    expect(lacking(changing, 'dry-run')).toEqual([]);
    expect(changing.filter((id) => flagsOf(id).yes?.char !== 'y')).toEqual([]);
    expect(lacking(changing, 'to').filter((id) => !/^(del|put|edit|maintain)/.test(id))).toEqual(
      [],
    );
  });

  it('that reads keys has --from, and --prefix as a switch', () => {
    // In these a prefix is where they write keys of their own, or is etcd's flag.
    const others = /^(check|conformance|make-mirror|role|auth|del$)/;
    const ranged = commands
      .filter(({ id, flags }) => flags.prefix && !others.test(id))
      .map(({ id }) => id);
    expect(
      lacking([...ofKeys, ...ranged], 'from').filter((id) => !/^(edit|import)$/.test(id)),
    ).toEqual([]);
    for (const id of ranged)
      expect(() => parseArguments(flagsOf(id), ['k', '--prefix']), id).not.toThrow();
  });

  it('declares its times with the common parser', () => {
    for (const { id, flags } of commands) {
      for (const flag of [flags.time, flags.since, flags.until])
        if (flag) expect.soft(flag.description, id).toContain(TIME_FORMS);
      if (flags.since) expect.soft(flags.since.aliases ?? [], id).toContain('since-time');
    }
  });

  it('is taught in one spelling, by its help and by the guides', () => {
    const docs = new URL('../../docs/', import.meta.url);
    const pages = ['../README.md', ...readdirSync(docs).filter((name) => name.endsWith('.md'))];
    const texts = [
      ...commands.flatMap((command) => commandExamples('etcdkit', command)),
      ...pages.map((name) => readFileSync(new URL(name, docs), 'utf8')),
    ];
    const pattern =
      /(?<=^|\$ |`)etcdkit (?:--kubeadm |--context \w+ )?((?:ls|holders|grep|history|diff|ui|top|data du|wal grep|manifests|backup restore) [^\n`|#>&]*)/gm;
    const lines = [...texts.join('\n').replaceAll('\\\n', '').matchAll(pattern)].map(
      ([, line = '']) => line,
    );
    expect(lines.length).toBeGreaterThan(50);
    const isEarlier = (line: string): boolean => {
      const { node, argv } = dispatcher.find(splitWords(line));
      const flags = flagsOf(`${node.id}`);
      const { given, switches, positionals } = parseArguments(
        { ...PROGRAMS.etcdkit.globalFlags, ...flags },
        argv,
      );
      const namesObject = given.has('namespace') && /^[a-z]+\/[\w-]+$/.test(positionals[0] ?? '');
      const hasKey = given.has('from') || switches.has('prefix') || namesObject;
      // Like the other commands for backups, a restore may have them as its argument.
      const most = /^(ls|holders|grep|history|backup)/.test(line) ? 1 : 0;
      return (
        [...given].some((name) => flags[name]?.hidden || flags[name]?.mayBeSwitch) ||
        positionals.length > most + Number(hasKey)
      );
    };
    expect(lines.filter(isEarlier)).toEqual([]);
  });
});
