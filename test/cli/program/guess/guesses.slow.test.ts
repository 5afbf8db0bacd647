import { writeFile } from 'node:fs/promises';
import { Readable } from 'node:stream';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { splitLine } from '../../../../src/cli/program/batch/split-line.js';
import { correctionsOf } from '../../../../src/cli/program/guess/corrections.js';
import { type Part, parsePhrase } from '../../../../src/cli/program/guess/phrase.js';
import { runCommandLine } from '../../../../src/cli/program/main.js';
import { Client } from '../../../../src/client/client.js';
import type { TestEtcd } from '../../../../src/testing.js';
import { runBinary } from '../../../support/run-binary.js';
import { sourceDispatcher } from '../../../support/run-command.js';
import { startEtcd } from '../../../support/start-etcd.js';
import { makeTempDir, type TempDir } from '../../../support/temp-dir.js';

const dispatcher = sourceDispatcher('etcdkit');
const home = process.cwd();
let directory: TempDir;
let etcd: TestEtcd;
let client: Client;

async function run(argv: readonly string[]) {
  const output = { stdout: '', stderr: '' };
  const exitCode = await runCommandLine(dispatcher, argv, {
    environment: { ETCDCTL_ENDPOINTS: etcd.endpoint, XDG_CONFIG_HOME: directory.path },
    stdin: Readable.from([]),
    errorIsTerminal: false,
    out: (content) => {
      output.stdout += Buffer.from(content).toString();
    },
    error: (content) => {
      output.stderr += Buffer.from(content).toString();
    },
  });
  return { ...output, exitCode };
}

const wordsOf = (line: string) => splitLine(`etcdkit ${line}`).slice(1);
const linesIn = (stderr: string) =>
  [...stderr.matchAll(/^ {2}etcdkit (.*)$/gm)].map(([, line = '']) => line);
/** Without the flag that stands for the variable, which `printed-commands.interop.test.ts` checks. */
const suggestedIn = (stderr: string) =>
  linesIn(stderr).map((line) => line.replaceAll(`--endpoints=${etcd.endpoint} `, ''));
const revision = async () => (await client.kv.range({ key: 'x' })).header?.revision;

/** What the user puts in place of the capitals of a suggested line. */
const FILLED: Record<string, string> = {
  KEY: '/app/color',
  NEW_KEY: '/app/shade',
  DIR: 'backups',
  DATA_DIR: 'stopped.etcd',
};

/** Runs a suggested line as a shell would. */
async function paste(line: string) {
  const [whole, inner] = /"\$\(etcdkit (.*) \| cut -d' ' -f2\)"/.exec(line) ?? [];
  const lease = inner && (await run(wordsOf(inner))).stdout.split(' ')[1];
  const words = wordsOf(whole === undefined ? line : line.replace(whole, lease ?? ''));
  return run(words.map((word) => FILLED[word] ?? word));
}

beforeAll(async () => {
  directory = await makeTempDir();
  process.chdir(directory.path);
  await (await startEtcd({ storage: { directory: 'stopped.etcd' } })).stop();
  etcd = await startEtcd();
  client = new Client({ endpoints: [etcd.endpoint] });
  await writeFile('keys.yaml', '/app/size: 3\n');
  await client.put('/registry/configmaps/shop/web', '{"apiVersion":"v1","kind":"ConfigMap"}');
  await run(wordsOf('backup run --to backups'));
  await run(wordsOf('snapshot save old.db'));
  await run(wordsOf(`context set prod --endpoints ${etcd.endpoint}`));
});
afterAll(async () => {
  process.chdir(home);
  client.close();
  await etcd.stop();
  await directory.remove();
});
beforeEach(async () => {
  await client.delete('/app/shade');
  // With only two colors, the last change would look like a revert of the one before it.
  for (const color of ['red', 'amber', 'green']) await client.put('/app/color', color);
});

const NEW_LEASE = `"$(etcdkit lease grant 60 | cut -d' ' -f2)"`;

/** A guess, the line that it gets, and the exit code of that line if it is not 0. */
const GUESSES: [string, string, number?][] = [
  ['status', 'endpoint status'],
  ['health', 'endpoint health'],
  ['undo', 'revert --all-keys --since 10m --dry-run'],
  // Without a terminal, revert shows its plan and asks for --yes.
  ['undo /app/color', 'revert /app/color', 1],
  ['rename', 'mv KEY NEW_KEY'],
  ['move /app/color /app/shade', 'mv /app/color /app/shade'],
  ['rm /app/color', 'del /app/color'],
  ['delete /app/color', 'del /app/color'],
  ['delete /app/ --prefix', 'del /app/ --prefix'],
  ['rm -rf /app', 'del /app/ --prefix'],
  ['log', 'history --limit 20'],
  ['git log --oneline -5', 'history --limit 5 --summary'],
  ['show', 'get KEY'],
  ['show 2', "history '' --prefix --start-rev 2 --end-rev 2"],
  ['blame /app/color', 'history /app/color'],
  ['describe /app/color', 'get /app/color -w yaml'],
  ['describe cm/web -n shop', 'get --kind cm --name web -w k8s -n shop'],
  ['get configmaps -A', 'get --kind configmaps -w k8s'],
  ['get /app/color -o json', 'get /app/color -w json'],
  ['member list -owide', 'member list -w table'],
  ['ls -R', "get '' --prefix --keys-only"],
  ['ls -la /app/', 'ls /app/'],
  ['apply -f keys.yaml', 'import keys.yaml --overwrite'],
  ['context use prod', 'batch --context prod'],
  ['config get-contexts', 'context list'],
  ['wal dump', 'dump-logs DATA_DIR'],
  ['backup backups', 'backup run --to backups'],
  ['backup check', 'backup verify DIR'],
  ['backup forget', 'backup prune DIR --keep-within 14d --dry-run'],
  ['-r backups snapshots', 'backup list backups'],
  ['restore latest -r backups --target new.etcd', 'backup restore --from backups --to new.etcd'],
  ['restore old.db', 'snapshot restore old.db --data-dir restored.etcd'],
  ['export /app/ --prefix', 'get /app/ -w jsonl --prefix'],
  ['export /app/', 'get /app/ --prefix -w jsonl'],
  ['export --from stopped.etcd --to for-etcd', 'export stopped.etcd for-etcd'],
  ['export stopped.etcd --no-such-flag', 'export --help'],
  ['history --sinse 10m', 'history --since 10m'],
  ['get k --dial-timout 3', 'get k --dial-timeout 3s'],
  ['--prefix get /app/', 'get /app/ --prefix'],
  ['kv get -recurse /app/', 'get /app/ --prefix'],
  ["KEYS '/app/*'", 'get /app/ --prefix --keys-only'],
  ['set /app/color red EX 60', `put /app/color red --lease ${NEW_LEASE}`],
  ['expire /app/color 60', `put /app/color --ignore-value --lease ${NEW_LEASE}`],
  ["set 'a b' '$(id)'", "put 'a b' '$(id)'"],
  ['list members', 'member list'],
  ['lease create 60', 'lease grant 60'],
  ['ptu a b', 'put a b'],
  ['data du /app/color.db', 'data du /app/color.db --prefix'],
  // A line without the flag or the argument would delete something else.
  ['del /app/color --if-version 3', 'del --help'],
  ['rm /app/color /app/size /app/shade', 'del --help'],
  ['delete /app/color /app/size', 'del /app/color'],
  ['delete deployment web -n shop', 'del --help'],
  ['get k --limit=many --user a:b', 'get --help'],
  ['xyzzy', 'help --all'],
  ['lease xyzzy', 'lease --help'],
];

describe('a wrong guess', () => {
  it.each(GUESSES)('%s gets a line that works: %s', async (typed, meant, exitCode = 0) => {
    const before = await revision();
    const guessed = await run(wordsOf(typed));
    expect(guessed.exitCode).not.toBe(0);
    expect(suggestedIn(guessed.stderr), guessed.stderr).toEqual([meant]);
    expect(guessed.stderr.split('\n').length).toBeLessThan(8);
    expect(await revision()).toBe(before);
    const pasted = await paste(linesIn(guessed.stderr).join());
    expect(pasted.exitCode, pasted.stderr).toBe(exitCode);
  });

  it('gets each line that is equally likely', async () => {
    const { stderr } = await run(['restore', '/app/color']);
    expect(suggestedIn(stderr).sort()).toEqual(['revert /app/color', 'undelete /app/color']);
  });

  it('keeps the flags of the connection, but no password', async () => {
    const { stderr } = await run(wordsOf('rm k --endpoint a:1 -u root:hunter2 --password hunter2'));
    expect(suggestedIn(stderr)).toEqual(['del k --endpoints a:1 --user root --password PASSWORD']);
    expect((await run(wordsOf('user create ann:hunter2'))).stderr).not.toContain('hunter2');
  });

  it('gets the flags of the server for start', async () => {
    const { stderr } = await run(wordsOf('start --data-dri here'));
    expect(suggestedIn(stderr)).toEqual(['serve --data-dir here']);
  });

  it('is corrected by help too', async () => {
    const { stderr, exitCode } = await run(['help', 'rm']);
    expect([suggestedIn(stderr), exitCode]).toEqual([['del --help'], 128]);
  });

  it('is corrected by a command that starts without oclif', async () => {
    const { stderr, exitCode } = await runBinary('etcdkit', ['get', 'k', '-o', 'json']);
    expect([suggestedIn(stderr), exitCode]).toEqual([['get k -w json'], 128]);
  });

  it('gets only what etcdctl says under that name', async () => {
    const { stderr } = await runBinary('etcdctl', ['status']);
    expect(stderr).toBe(
      `Error: unknown command "status" for "etcdctl"\nRun 'etcdctl --help' for usage.\n`,
    );
  });
});

describe('a line that is no guess', () => {
  const offered = Object.values(dispatcher.commands).filter(
    ({ programs, hidden }) => programs.includes('etcdkit') && !hidden,
  );
  it.each(offered)('is not sent from $id to the help of another command', async ({ id }) => {
    for (const rest of [[], ['word'], ['cm', 'word'], ['--from', 'word']]) {
      const argv = [...id.split(':'), ...rest, '--no-such-flag'];
      const corrections = await correctionsOf(argv, dispatcher.commands, { id, isSpeltOut: true });
      expect(
        corrections.map(({ command }) => command.id),
        argv.join(' '),
      ).toEqual([id]);
    }
  });

  it('may be abbreviated', async () => {
    expect(await run(['hist', '/app/color'])).toMatchObject({ exitCode: 0 });
    expect((await run(['delete', '--help'])).stdout).toContain('etcdkit delete-moved');
  });

  it.each([
    'del a b c',
    'del a --prefix --from-key',
    'put',
    'snapshot status missing.db',
    'del a --prefix --from-key --user=a:b -wjson',
    'backup run --to=backups --keep=often --password=x',
  ])('gets no other line when it fails: %s', async (line) => {
    const { stderr, exitCode } = await run(wordsOf(line));
    expect(exitCode).not.toBe(0);
    expect(suggestedIn(stderr)).toEqual([]);
  });

  it('prints no line of JSON before its error, unless it is debugged', async () => {
    const line = ['lease', 'revoke', '1'];
    expect((await run(line)).stderr).toMatch(/^Error: /);
    expect((await run([...line, '--debug'])).stderr).toContain('{"level":"warn"');
  });
});

/** Commands that wait, serve, load the machine or lock the tests out. Their lines are only parsed. */
const NOT_RUN =
  /^(serve|watch|ui|lock|elect|edit|wait|exec|make-mirror|check:perf|doctor|auth:enable|endpoint:clients|top|(backup|wal):follow|maintain:defrag|salvage|user:(add|passwd))$/;
const VALUES: Record<string, string> = {
  ...FILLED,
  ...{ NUMBER: '2', SECONDS: '60', REV: '2', REVISIONS: '2', KIND: 'cm', NAME: 'prod' },
  ...{ SNAPSHOT: 'old.db', BACKUPS: 'backups', FILE: 'keys.yaml', GLOB: '/app/*', PATTERN: '*o*' },
  ...{ FIRST: 'old.db', SECOND: 'old.db', SHELL: 'zsh' },
  ...{ FOLDER: '/app', NEW_FOLDER: '/copy', NEW_DIR: 'made.etcd', URL: 'http://127.0.0.1:1' },
};

function exampleOf(text: string): string[] {
  const { words, flags } = parsePhrase(text);
  const typed = ({ spellings, placeholder }: Part) => [
    ...spellings.slice(0, 1),
    ...(placeholder === undefined ? [] : [VALUES[placeholder] ?? 'word']),
  ];
  return [...words, ...flags].flatMap(typed);
}

const PHRASES = Object.values(dispatcher.commands).flatMap(({ id, knownAs = [] }) =>
  knownAs.map((phrase) => ({ id, phrase, argv: exampleOf(phrase) })),
);

describe('each phrase that a command declares', () => {
  it.each(PHRASES)('leads to $id: $argv', async ({ id, argv }) => {
    const corrections = await correctionsOf(argv, dispatcher.commands);
    const line = corrections.find(({ command }) => command.id === id)?.line.slice(8);
    expect(line, corrections.map((each) => each.line).join()).toBeDefined();
    if (id === 'serve' || line === undefined) return;
    // With --help a command parses its line and ends.
    const isRun =
      !NOT_RUN.test(id) && !/ [A-Z_]{2,}\b/.test(line.replace(/\b(KEY|DIR|DATA_DIR)\b/g, ''));
    const { stderr, exitCode } = await paste(
      isRun ? line : line.replace(/( --( |$)|$)/, ' --help$1'),
    );
    expect(stderr).not.toMatch(/unknown (flag|shorthand|command)|invalid argument/);
    expect([4, 128], stderr).not.toContain(exitCode);
  });
});
