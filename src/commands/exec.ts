import { constants } from 'node:os';
import { valueFlag } from '../base/flags/declaration.js';
import { nodeFs } from '../base/platform/files/node-fs.js';
import { CommandFailure, ExitCode } from '../cli/exit.js';
import { fileFailure } from '../cli/file-failure.js';
import type { ParsedArguments } from '../cli/frame/args/flag-set.js';
import { OfflineCommand } from '../cli/frame/bases/offline-command.js';
import type { ProgramName, Section } from '../cli/frame/catalog/programs.js';
import { ignoringSignals } from '../cli/frame/terminal/interruption.js';
import { namedSource } from '../cli/sources/named-source.js';
import { chosenState, SOURCE_FLAGS } from '../cli/sources/source-flags.js';
import type { StartClusterOptions, TestCluster } from '../testing.js';
import { withSource } from '../tools/sources/open/open-source.js';
import { needsUnpacking, requireNoBackups } from '../tools/sources/open/source-kind.js';

const FLAGS = {
  members: valueFlag('uint', '1', 'number of members of the cluster'),
  'server-flags': valueFlag(
    'strings',
    '',
    'comma separated flags of the server, for example --auto-tls,--max-txn-ops=1024',
  ),
  seed: valueFlag(
    'string',
    '',
    'data to start with: a snapshot, a directory or bucket of backups, or a file that "import" reads',
  ),
  ...SOURCE_FLAGS,
};

/** Exit codes as in a shell: 127 for a missing program, 128 + N if signal N killed it. */
const EXIT_MISSING = 127;
const EXIT_SIGNAL = 128;
/** Number of bytes read from the start of a seed file to detect its format. */
const SNIFFED_BYTES = 4;
/** The lowest byte that text begins with. */
const TAB = 9;

/** `exec`, which only etcdkit has: runs a program with its own temporary etcd. */
export default class Exec extends OfflineCommand<typeof FLAGS> {
  static override summary = 'Runs a program, such as a test suite, with an etcd of its own';
  static override description =
    'Starts an etcd, empty or with the data of a file, on free ports of this machine, runs a program, and stops the etcd. The program finds it through the variable ETCDCTL_ENDPOINTS, which etcdctl also reads. Exits with the exit code of the program.';
  static override usage = 'exec [options] -- <program> [arguments]';
  static override examples = [
    '<%= config.bin %> exec -- npm test',
    '# A cluster of three members\n<%= config.bin %> exec --members 3 -- go test ./...',
    '# With keys from a file\n<%= config.bin %> get /app/ --prefix -w jsonl > keys.jsonl\n<%= config.bin %> exec --seed keys.jsonl -- npm test',
  ];
  static override section: Section = 'Utility commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;
  static override argumentMayBeEmpty = (index: number): boolean => index > 0;
  protected override readonly hasFlagsFirst = true;

  protected override async execute({
    flags,
    positionals,
  }: ParsedArguments<typeof FLAGS>): Promise<void> {
    if (positionals.length === 0) {
      const message = 'exec requires a program: etcdkit exec -- npm test';
      throw new CommandFailure(ExitCode.BadArguments, message);
    }
    const { runProgram } = await import('../cli/frame/terminal/run-program.js');
    const cluster = await this.#startCluster(flags);
    const environment = {
      ...this.terminal.environment,
      ETCDCTL_ENDPOINTS: endpointsOf(cluster).join(','),
      // This variable would take precedence over the endpoints.
      ETCDCTL_DISCOVERY_SRV: undefined,
    };
    const failure = await ignoringSignals(() =>
      runProgram(positionals, environment, { stdin: 'inherit', passesTermination: true }),
    );
    await cluster.stop();
    if (failure === undefined) return;
    if (failure.isMissing === true) throw new CommandFailure(EXIT_MISSING, failure.message);
    throw new CommandFailure(exitCodeOf(failure));
  }

  async #startCluster(flags: ParsedArguments<typeof FLAGS>['flags']): Promise<TestCluster> {
    const { seed, 'server-flags': serverFlags } = flags;
    const members = Number(flags.members);
    const state = chosenState(flags);
    if (seed !== '' && ((await needsUnpacking(seed)) || !(await isText(seed)))) {
      const source = namedSource(seed, { terminal: this.terminal, flags, format: 'simple', state });
      return withSource(source, async (snapshot) =>
        this.#restoreCluster(await snapshot.path(), {
          members,
          flags: ['--unsafe-no-fsync', ...serverFlags],
        }),
      );
    }
    requireNoBackups('--seed', state);
    const cluster = await start({ members, flags: serverFlags });
    if (seed === '') return cluster;
    try {
      await this.#writeKeys(seed, cluster);
      return cluster;
    } catch (error) {
      await cluster.stop();
      throw error;
    }
  }

  async #restoreCluster(snapshot: string, options: StartClusterOptions): Promise<TestCluster> {
    const cluster = await start({ ...options, snapshot }).catch(async (error: unknown) => {
      const { restoreError } = await import('../tools/backup/restore/data-directories.js');
      throw restoreError(error);
    });
    try {
      const { alarmWarnings, storedAlarms } = await import(
        '../tools/files/database/stored-alarms.js'
      );
      this.terminal.error(alarmWarnings(await storedAlarms(nodeFs, snapshot)));
      return cluster;
    } catch (error) {
      await cluster.stop();
      throw error;
    }
  }

  async #writeKeys(path: string, { members }: TestCluster): Promise<void> {
    const { Client } = await import('../client/client.js');
    const { seedKeys } = await import('../cli/write/import-file.js');
    const endpoints = members.map(({ url }) => url);
    const client = new Client({ endpoints, tls: { insecureSkipVerify: true } });
    try {
      await seedKeys(path, client, this.terminal);
    } finally {
      client.close();
    }
  }
}

async function start(options: StartClusterOptions): Promise<TestCluster> {
  const { startCluster } = await import('../testing.js');
  return startCluster(options).catch((error: unknown) => {
    if (!(error instanceof RangeError)) throw error;
    if (!error.message.includes(' members, not ')) {
      const message = `the etcd cannot start: ${error.message}`;
      throw new CommandFailure(ExitCode.Error, message, { cause: error });
    }
    throw new CommandFailure(ExitCode.BadArguments, `invalid --members: ${error.message}`);
  });
}

/** Returns URLs for TLS, and otherwise `host:port`, because not all clients accept URLs. */
function endpointsOf({ members }: TestCluster): readonly string[] {
  return members.map(({ url, endpoint }) => (url.startsWith('https:') ? url : endpoint));
}

/**
 * Whether a file is treated as text. This is the case if it starts with text, is empty, or is a pipe
 * or stdin. Snapshots and databases start with a page number of eight zero bytes.
 * @throws CommandFailure if the file cannot be read
 */
async function isText(path: string): Promise<boolean> {
  try {
    const found = await nodeFs.stat(path);
    // A pipe reports size 0. Do not read it to detect the format, because it can be read only once.
    if (found?.size === 0 || path === '-') return true;
    if (found?.isDirectory) return false;
    const file = await nodeFs.open(path, { read: true });
    try {
      const head = await file.read(0, SNIFFED_BYTES);
      // Text in UTF-16 has zero bytes too, but only between its characters.
      return head.some((byte) => byte >= TAB);
    } finally {
      await file.close();
    }
  } catch (error) {
    throw fileFailure('open', path, error);
  }
}

function exitCodeOf({ exitCode, signal }: { exitCode: number; signal?: string | undefined }) {
  if (signal === undefined) return exitCode;
  const numbers: Readonly<Record<string, number>> = constants.signals;
  return EXIT_SIGNAL + (numbers[signal] ?? 0);
}
