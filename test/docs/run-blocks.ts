import { readFile, writeFile } from 'node:fs/promises';
import { delimiter, dirname, join } from 'node:path';
import { execa } from 'execa';
import { startEtcd } from '../../src/testing.js';
import { binaryPath, type Program } from '../support/binary.js';
import { stablePort } from '../support/stable-port.js';
import { tempDir } from '../support/temp-dir.js';
import { readDocument } from './markdown.js';
import { type Block, missingLine, type Step, stepsOf, unmarkedBlocks } from './shell-blocks.js';

/** The time limit for a test that runs a page. It only ends pages that hang. */
const PAGE_TIMEOUT_MILLIS = 300_000;
const SHELL_TIMEOUT_MILLIS = PAGE_TIMEOUT_MILLIS - 20_000;
const PROGRAMS: readonly Program[] = [
  'etcdkit',
  'etcd',
  'etcdctl',
  'etcdutl',
  'etcd-dump-logs',
  'etcd-dump-db',
];
/** A port of this machine, or a number such as 2379 or 22380. */
const PORT = /(?<=(?:127\.0\.0\.1|localhost):)\d+|\b\d?23(?:79|8\d)\b/g;
const STEP_SEPARATOR = '\n--- next step of the page ---\n';

export interface BlockOptions {
  /** By default, a new empty directory. */
  readonly cwd?: string;
  readonly environment?: Readonly<Record<string, string>>;
  /** The server that stands for 127.0.0.1:2379. */
  readonly endpoint?: string;
  readonly shell?: 'bash' | 'zsh';
  /** The directory `bin` of an installation. By default, the checkout's. */
  readonly programs?: string;
}

/**
 * Runs blocks in one shell, with free ports instead of theirs, and returns their output. Throws if
 * a command fails or does not print what the page shows.
 */
export async function runBlocks(
  blocks: readonly Block[],
  { cwd, environment, endpoint, programs, shell = 'bash' }: BlockOptions = {},
): Promise<string> {
  const steps = blocks.flatMap(stepsOf);
  const ports = await freePorts(steps, endpoint);
  const withPorts = (text: string): string => text.replace(PORT, (port) => ports.get(port) ?? port);
  const tools = await tempDir();
  for (const name of PROGRAMS) {
    const path = programs === undefined ? binaryPath(name) : join(programs, `${name}.js`);
    await writeFile(join(tools, name), launcher(name, path, withPorts), { mode: 0o755 });
  }
  const [script, log] = [join(tools, 'script'), join(tools, 'log')];
  await writeFile(script, withPorts(scriptOf(steps)));
  const HOME = cwd ?? (await tempDir());
  const PATH = [tools, dirname(process.execPath), environment?.PATH ?? process.env.PATH];
  const child = execa(shell, ['-e', '-o', 'pipefail', script, log], {
    cwd: HOME,
    env: { HOME, TZ: 'UTC', TMPDIR: await tempDir(), ...environment, PATH: PATH.join(delimiter) },
    extendEnv: false,
    stdio: 'ignore',
    detached: true,
    reject: false,
    timeout: SHELL_TIMEOUT_MILLIS,
  });
  const { failed, exitCode } = await child;
  if (child.pid !== undefined) killGroup(child.pid);
  const outputs = (await readFile(log, 'utf8')).split(STEP_SEPARATOR);
  // A step without a separator after it did not come to its end.
  const unfinished = steps[outputs.length - 1];
  if (failed || unfinished !== undefined) {
    const end = exitCode === undefined ? 'hangs' : `ends with exit code ${exitCode}`;
    throw new Error(`${unfinished?.place} ${end}:\n${unfinished?.commands}\n${outputs.at(-1)}`);
  }
  const differences = steps.flatMap(({ place, commands, shown }, at) => {
    const line = missingLine(shown, outputs[at] ?? '');
    return line === undefined ? [] : [`${place} lacks "${line}":\n$ ${commands}${outputs[at]}`];
  });
  if (differences.length > 0) throw new Error(differences.join('\n'));
  return outputs.join('');
}

/**
 * Runs the blocks of a page that have no mark. Unless the page says `<!-- no server -->`, an empty
 * member with its data in `default.etcd` is running, as after `etcdkit serve`.
 */
export async function runPage(page: string, shell: 'bash' | 'zsh' = 'bash'): Promise<string> {
  const blocks = unmarkedBlocks(page);
  if (/^<!-- no server -->$/m.test(readDocument(page))) return runBlocks(blocks, { shell });
  const cwd = await tempDir();
  const etcd = await startEtcd({ storage: { directory: join(cwd, 'default.etcd') } });
  try {
    return await runBlocks(blocks, { cwd, shell, endpoint: etcd.endpoint });
  } finally {
    await etcd.stop();
  }
}

async function freePorts(steps: readonly Step[], endpoint?: string): Promise<Map<string, string>> {
  const named = steps.flatMap(({ commands }) => commands.match(PORT) ?? []);
  const ports = new Map([['0', '0']]);
  if (endpoint !== undefined) ports.set('2379', endpoint.replace(/.*:/, ''));
  for (const port of ['2379', '2380', ...named]) {
    if (!ports.has(port)) ports.set(port, String(await stablePort()));
  }
  return ports;
}

function scriptOf(steps: readonly Step[]): string {
  const preamble = [
    // The output goes to a file, because a process in the background would keep a pipe open.
    'exec >>"$1" 2>&1; shift',
    // A server ends with the signal that stopped it.
    'wait() { builtin wait "$@" || [ $? -gt 128 ]; }',
  ];
  const commands = steps.map(({ commands }) => {
    const mayFail = commands.replace(/; echo \$\?$/gm, ' && echo 0 || echo $$?');
    return `${mayFail}printf '%s' '${STEP_SEPARATOR}'`;
  });
  return `${[...preamble, ...commands].join('\n')}\n`;
}

/** Returns a script that starts one of our programs with free ports instead of the default ones. */
function launcher(name: Program, path: string, withPorts: (text: string) => string): string {
  const client = withPorts('http://127.0.0.1:2379');
  const peer = withPorts('http://127.0.0.1:2380');
  return `#!/bin/sh
line="${name} $*"
case "$line" in
  *--config-file* | "etcdkit exec "* | "etcd gateway "* | "etcd grpc-proxy "*) ;;
  "etcdkit serve"* | "etcd "*)
    case "$line" in *--listen-peer-urls*) ;; *) set -- "$@" --listen-peer-urls=${peer} ;; esac
    case "$line" in
      *--listen-client-urls*) ;;
      *) set -- "$@" --listen-client-urls=${client} --advertise-client-urls=${client} ;;
    esac ;;
  *--endpoints*) ;;
  *) export ETCDCTL_ENDPOINTS="\${ETCDCTL_ENDPOINTS:-${withPorts('127.0.0.1:2379')}}" ;;
esac
exec '${process.execPath}' '${path}' "$@"
`;
}

/** Kills what the shell has left running. */
function killGroup(pid: number): void {
  try {
    process.kill(-pid, 'SIGKILL');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
  }
}
