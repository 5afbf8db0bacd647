import { etcdkitLine } from '../base/command-variables.js';
import { boolFlag, type FlagValues, type ValueType, valueFlag } from '../base/flags/declaration.js';
import { nodeFs } from '../base/platform/files/node-fs.js';
import { isPublicFile } from '../base/platform/files/public-file.js';
import { shellWord } from '../base/shell-word.js';
import { requireNoShortfall } from '../base/shortfall.js';
import type { ParsedArguments } from '../cli/args/flag-set.js';
import { OfflineCommand } from '../cli/bases/offline-command.js';
import type { ProgramName, Section } from '../cli/catalog/programs.js';
import { failureAsInShell } from '../cli/exec/program-exit.js';
import { seedKind } from '../cli/exec/seed.js';
import { serverArguments } from '../cli/exec/server-flags.js';
import { badArguments, CommandFailure, ExitCode } from '../cli/exit.js';
import { stateOfSource } from '../cli/files/member-state.js';
import { namedSource } from '../cli/sources/named-source.js';
import { chosenState, SOURCE_FLAGS } from '../cli/sources/source-flags.js';
import { privacyOf } from '../cli/sources/source-privacy.js';
import { ignoringSignals } from '../cli/terminal/interruption.js';
import { type ProgramFailure, runProgram } from '../cli/terminal/run-program.js';
import { seedKeys } from '../cli/write/import-file.js';
import { Cluster, type ClusterRequest } from '../testing/cluster.js';
import { serveFaults } from '../testing/fault-server.js';
import { type KeptRun, keepRunIn } from '../testing/kept-run.js';
import { PLACEHOLDER_LIST, ProgramEnvironment } from '../testing/program-environment.js';
import { ETCD_VARIABLE } from '../testing/settings.js';
import { alarmWarnings, storedAlarms } from '../tools/files/database/stored-alarms.js';
import { restoreError } from '../tools/files/snapshot-restore/data-directories.js';
import { withSource } from '../tools/sources/open/open-source.js';
import { requireNoBackups } from '../tools/sources/open/source-kind.js';

/**
 * The type of `--env`. Unlike other list flags, it is not split at commas: each use of the flag
 * gives one item, which may contain commas and quotes.
 */
const REPEATED: ValueType<'strings'> = { kind: 'strings', repeats: true, read: (text) => [text] };

const FLAGS = {
  etcd: valueFlag(
    'string',
    '',
    `path or name of a real etcd, 3.4 or later, to run in place of etcdkit's server (default: $${ETCD_VARIABLE})`,
    { ifRepeated: 'refuse' },
  ),
  members: valueFlag('uint', '1', 'number of members of the cluster'),
  port: valueFlag(
    'uint',
    '0',
    'port for clients, and the next ones for further members (default: free ports)',
  ),
  env: valueFlag(
    REPEATED,
    '',
    `set a variable for the program: NAME=TEMPLATE, with any of ${PLACEHOLDER_LIST}; can be repeated`,
  ),
  unset: valueFlag(
    'strings',
    '',
    'environment variables to unset for the program; "etcdctl --endpoints" needs --unset ETCDCTL_ENDPOINTS',
  ),
  tls: boolFlag(
    'serve TLS and require client certificates; the program gets ETCDCTL_CACERT, ETCDCTL_CERT and ETCDCTL_KEY',
  ),
  auth: boolFlag('enable authentication; the program gets ETCDCTL_USER and ETCDCTL_PASSWORD'),
  'keep-failed': valueFlag(
    'string',
    '',
    'directory in which to keep the server log and the data if the program fails',
  ),
  'server-flags': valueFlag(
    'strings',
    '',
    'comma separated flags of the server, for example --auto-tls,--max-txn-ops=1024; a comma before anything but a flag belongs to the value',
  ),
  seed: valueFlag(
    'string',
    '',
    'data to start with: a snapshot, a data directory, a directory or bucket of backups, or a file that "import" reads',
    { ifRepeated: 'refuse' },
  ),
  ...SOURCE_FLAGS,
};

/**
 * Before the program runs, the cluster's data is copied into memory, so that a test can return to
 * that state with `etcdkit fault rollback`. No such copy (a checkpoint) is made of a database on
 * disk that is larger than this.
 */
const MAX_CHECKPOINT_BYTES = 32 * 1024 * 1024;

/**
 * `exec`, which only etcdkit has: starts a temporary cluster, runs a program with variables that
 * point to it, and stops the cluster. Test suites get an etcd of their own that way. The cluster
 * comes from `testing/`, which `cli/` may not import, so it is started in this file.
 */
export default class Exec extends OfflineCommand<typeof FLAGS> {
  static override summary = 'Runs a program, such as a test suite, with a temporary etcd';
  static override description =
    'Starts an etcd, empty or with the data of a file, on free ports of this machine, runs a program, and stops the etcd. The program finds it through the variable ETCDCTL_ENDPOINTS, which etcdctl also reads, and can inject faults with "fault". Exits with the exit code of the program.';
  static override knownAs = ['run|test|with --'];
  static override usage = 'exec [options] -- <program> [arguments]';
  static override examples = [
    '<%= config.bin %> exec -- npm test',
    '# A cluster of three members\n<%= config.bin %> exec --members 3 -- go test ./...',
    '# On the release of etcd that production has\n<%= config.bin %> exec --etcd etcd -- go test ./...',
    "# For a suite that reads its own variable\n<%= config.bin %> exec --env 'ETCD_URL={url}' -- npm test",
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
      throw badArguments('exec requires a program: etcdkit exec -- npm test');
    }
    const environment = new ProgramEnvironment(flags);
    const kept = flags['keep-failed'] === '' ? undefined : await keepRunIn(flags['keep-failed']);
    const cluster = await this.#startCluster(flags, kept).catch(async (error: unknown) => {
      await kept?.discard();
      throw error;
    });
    const failure = await this.#runWith(cluster, positionals, environment).finally(() =>
      cluster.stopAtOnce(),
    );
    // `--keep-failed` keeps the server's log and data only if the program has run and failed. After
    // a success, or if the program could not be started, they explain nothing.
    if (failure === undefined || failure.isMissing === true) await kept?.discard();
    else if (kept !== undefined) this.#tellKeptFiles(kept, cluster);
    if (failure !== undefined) throw failureAsInShell(failure);
  }

  /** Says where the files are that `--keep-failed` has kept. */
  #tellKeptFiles({ logFile }: KeptRun, cluster: Cluster): void {
    const command = etcdkitLine(['ui', cluster.member(0).dataDirectory ?? '']);
    this.terminal.error(`The server log is ${shellWord(logFile)}. To see its data: ${command}\n`);
  }

  /** Runs the program, and meanwhile serves the requests that it makes with `etcdkit fault`. */
  async #runWith(
    cluster: Cluster,
    argv: readonly string[],
    environment: ProgramEnvironment,
  ): Promise<ProgramFailure | undefined> {
    await cluster.checkpoint(MAX_CHECKPOINT_BYTES);
    const faults = await serveFaults(cluster);
    try {
      const variables = environment.variables(this.terminal.environment, cluster, faults.url);
      return await ignoringSignals(() =>
        runProgram(argv, variables, { stdin: 'inherit', passesTermination: true }),
      );
    } finally {
      faults.close();
    }
  }

  async #startCluster(
    flags: FlagValues<typeof FLAGS>,
    kept: KeptRun | undefined,
  ): Promise<Cluster> {
    const { seed, tls, auth } = flags;
    const state = chosenState(flags);
    const kind = await seedKind(seed);
    const request: ClusterRequest = {
      etcd: flags.etcd || (this.terminal.environment[ETCD_VARIABLE] ?? ''),
      members: Number(flags.members),
      port: Number(flags.port),
      tls,
      auth,
      flags: serverArguments(flags['server-flags']),
      storage: kept,
      logFile: kept?.logFile,
      // With a restored snapshot or `--keep-failed`, the data is on disk and not in memory. Skip
      // fsync then, because a test does not need its data to survive a power cut.
      skipsSyncs: kind === 'snapshot' || kept !== undefined,
      onWarning: (text) => this.terminal.error(`Warning: ${text}\n`),
    };
    if (kind === 'snapshot') {
      const source = namedSource(seed, { terminal: this.terminal, flags, format: 'simple', state });
      return withSource(source, async (snapshot) => {
        const { path, shortfalls } = await stateOfSource(snapshot);
        const ofUsers = snapshot.backup?.usersShortfalls ?? [];
        requireNoShortfall([...shortfalls, ...ofUsers], 'the program was not started');
        return this.#restoreCluster(path, {
          ...request,
          privacy: await privacyOf(snapshot, source),
        });
      });
    }
    requireNoBackups('--seed', state);
    if (kind === 'none') return start(request);
    return start({
      ...request,
      privacy: (await isPublicFile(seed)) ? 'public' : 'private',
      seed: (client) => seedKeys(seed, client, this.terminal),
    });
  }

  /** Starts the cluster from a snapshot, and warns about the alarms that the snapshot contains. */
  async #restoreCluster(snapshot: string, options: ClusterRequest): Promise<Cluster> {
    const cluster = await start({ ...options, snapshot }).catch(async (error: unknown) => {
      throw restoreError(error);
    });
    try {
      this.terminal.error(alarmWarnings(await storedAlarms(nodeFs, snapshot)));
      return cluster;
    } catch (error) {
      await cluster.stop();
      throw error;
    }
  }
}

/**
 * Starts the cluster. If the cluster refuses a setting, such as the number of members, the error
 * names the flag of `exec` that has set it.
 */
async function start(request: ClusterRequest): Promise<Cluster> {
  return Cluster.start(request).catch((error: unknown) => {
    if (!(error instanceof RangeError)) throw error;
    if ('option' in error) throw badArguments(`invalid --${error.option}: ${error.message}`);
    throw new CommandFailure(ExitCode.Error, `etcd cannot start: ${error.message}`, {
      cause: error,
    });
  });
}
