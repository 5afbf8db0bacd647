import { argumentBytes } from '../base/argument-bytes.js';
import { boolFlag, type FlagValues, secretFlag, valueFlag } from '../base/flags/declaration.js';
import { nodeClock } from '../base/platform/time/node-clock.js';
import { singleArgument } from '../cli/args/argument-count.js';
import type { ParsedArguments } from '../cli/args/flag-set.js';
import { ClientCommand } from '../cli/bases/client-command.js';
import { checkTrackingFlags, isTracked, TRACKING_FLAGS } from '../cli/cluster/mirror-flags.js';
import { type MirrorClients, runTrackedMirror } from '../cli/cluster/tracked-mirror.js';
import { userOptions } from '../cli/connection/client-config.js';
import { ConnectionNotices } from '../cli/connection/connection-notices.js';
import { type TlsOptions, tlsOptions } from '../cli/connection/tls-options.js';
import { badArguments, CommandFailure, ExitCode } from '../cli/exit.js';
import { diffTrouble, EXIT_DIFFERENT } from '../cli/read/diff-exit.js';
import { RollbackError } from '../client/errors.js';
import { Mirror } from '../tools/cluster/mirror/plain-mirror.js';

const FLAGS = {
  prefix: valueFlag('string', '', 'copy only the keys that start with this'),
  rev: valueFlag('int', '0', 'copy only the changes from this revision on, not the existing keys'),
  'max-txn-ops': valueFlag('uint', '128', 'write at most this many changes in one transaction'),
  'dest-prefix': valueFlag('string', '', 'replace --prefix with this in the copied keys'),
  'no-dest-prefix': boolFlag('remove --prefix from the copied keys'),
  'dest-cert': valueFlag('string', '', 'like --cert, for the destination'),
  'dest-key': valueFlag('string', '', 'like --key, for the destination'),
  'dest-cacert': valueFlag('string', '', 'like --cacert, for the destination'),
  'dest-insecure-transport': boolFlag('like --insecure-transport, for the destination', {
    defaultOn: true,
  }),
  'dest-user': secretFlag('login', 'like --user, for the destination'),
  'dest-password': secretFlag('all', 'like --password, for the destination'),
  ...TRACKING_FLAGS,
};

type Values = FlagValues<typeof FLAGS>;

/** Interval at which the number of changes copied so far is printed. */
const COUNT_MILLIS = 30_000;

/**
 * `make-mirror`: copies keys to another cluster until it fails or is interrupted (etcd:
 * etcdctl/ctlv3/command/make_mirror_command.go). `--command-timeout` does not limit it as a whole.
 * With one of etcdkit's own flags, such as `--checkpoint` or `--verify`, the command runs another
 * implementation (`cli/cluster/tracked-mirror.ts`), which keeps track of its position in the
 * source.
 */
export default class MakeMirror extends ClientCommand<typeof FLAGS> {
  static override summary = 'Mirrors keys to another cluster continuously';
  static override knownAs = [
    'mirror|replicate|sync|clone|push ENDPOINT',
    'replicaof|slaveof => --help',
  ];
  static override formats = ['simple', 'json'] as const;
  static override usage = 'make-mirror [options] <destination>';
  static override examples = [
    '<%= config.bin %> make-mirror 10.0.0.9:2379 --prefix /app/',
    '# An exact copy that can be interrupted\n<%= config.bin %> make-mirror 10.0.0.9:2379 --prefix /app/ --checkpoint /mirrors/app --delete-extra',
    '# List the keys that differ\n<%= config.bin %> make-mirror 10.0.0.9:2379 --prefix /app/ --verify',
  ];
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { flags } = input;
    const endpoint = singleArgument(
      input.positionals,
      'make-mirror takes one destination argument',
    );
    if (!flags.once && !flags.verify) await this.invocation.tuneForLongRun?.();
    if (!isTracked(flags)) return this.#connected(endpoint, flags, (run) => this.#copy(run, flags));
    checkTrackingFlags(flags, input);
    const prefixes = prefixesOf(flags);
    const isJson = this.requireFormat() === 'json';
    const output = { terminal: this.terminal, isJson, write: (text: string) => this.write(text) };
    const dropsLeases = input.given.has('with-leases') && !flags['with-leases'];
    let isEqual = true;
    await this.#connected(endpoint, flags, async (clients) => {
      isEqual = await runTrackedMirror({ ...clients, ...prefixes, ...output, flags, dropsLeases });
    }).catch((error: unknown) => {
      throw flags.verify ? diffTrouble(error) : error;
    });
    if (!isEqual) throw new CommandFailure(EXIT_DIFFERENT);
  }

  /** Runs `work` with clients of both clusters. */
  async #connected(
    endpoint: string,
    flags: Values,
    work: (clients: MirrorClients) => Promise<void>,
  ): Promise<void> {
    // etcdctl prompts for the destination's password before the source's password.
    const login = await userOptions(
      { user: flags['dest-user'], password: flags['dest-password'] },
      this.terminal,
      'Destination Password: ',
    );
    const tls = destinationTls(flags);
    await this.withSession(async (session) => {
      const destination = await session.foreignClient(endpoint, { tls, ...login });
      const source = await session.client();
      const notices = new ConnectionNotices(this.terminal, nodeClock, [source, destination]);
      try {
        await work({ source, destination, timeoutMillis: session.flags['command-timeout'] });
      } finally {
        notices.end();
      }
    });
  }

  /**
   * Copies as etcdctl does: the existing keys first, unless `--rev` is above 1, and then each
   * change.
   */
  async #copy({ source, destination }: MirrorClients, flags: Values): Promise<void> {
    const mirror = new Mirror({
      source,
      destination,
      ...prefixesOf(flags),
      maxTxnOps: Number(flags['max-txn-ops']),
      clock: nodeClock,
      notify: (line) => this.terminal.error(`${line}\n`),
    });
    const counts = nodeClock.setPeriodic(COUNT_MILLIS, () =>
      this.terminal.out(`${mirror.copied}\n`),
    );
    try {
      const start = flags.rev > 1 ? flags.rev : (await mirror.copyKeys()) + 1;
      await mirror.copyChanges(start);
    } catch (error) {
      if (!(error instanceof RollbackError)) throw error;
      throw new CommandFailure(ExitCode.Error, `cannot follow the source: ${error.message}`, {
        cause: error,
        hint: 'the destination may have changes that the source has lost; to mirror the source as it is now, delete the mirrored keys and start again without --rev',
      });
    } finally {
      counts.cancel();
    }
  }
}

function prefixesOf(flags: Values): { prefix: Buffer; destinationPrefix: Buffer } {
  const prefix = argumentBytes(flags.prefix);
  return { prefix, destinationPrefix: argumentBytes(destinationPrefix(flags)) };
}

/**
 * Returns the prefix in the destination, which defaults to the source prefix. etcdctl 3.7 differs:
 * with `--rev` it removes the prefix by default, so it writes different keys than without `--rev`.
 * @throws CommandFailure
 */
function destinationPrefix(flags: Values): string {
  if (flags['no-dest-prefix'] && flags['dest-prefix'] !== '') {
    throw badArguments(
      '`--dest-prefix` and `--no-dest-prefix` cannot be set at the same time, choose one',
    );
  }
  if (flags['no-dest-prefix']) return '';
  return flags['dest-prefix'] === '' ? flags.prefix : flags['dest-prefix'];
}

function destinationTls(flags: Values): TlsOptions | undefined {
  const names = {
    cert: flags['dest-cert'],
    key: flags['dest-key'],
    cacert: flags['dest-cacert'],
    'insecure-transport': flags['dest-insecure-transport'],
    'insecure-skip-tls-verify': false,
  };
  return tlsOptions(names, new Set(), undefined);
}
