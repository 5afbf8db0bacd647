import { boolFlag, valueFlag } from '../base/flags/declaration.js';
import { formatGoMillis } from '../base/go-format.js';
import { shownText } from '../base/shown-key.js';
import type { ParsedArguments } from '../cli/args/flag-set.js';
import { ClientCommand } from '../cli/bases/client-command.js';
import type { Section } from '../cli/catalog/programs.js';
import { acquireLock, holdUntilSignal } from '../cli/etcdctl/lock/held-lock.js';
import { runUnderLock } from '../cli/etcdctl/lock/run-under-lock.js';
import { badArguments, CommandFailure, ExitCode } from '../cli/exit.js';
import { RESPONSE_FORMATS } from '../cli/output/output-format.js';
import { ToolLogger } from '../cli/terminal/tool-log.js';
import { DEFAULT_SESSION_TTL_SECONDS } from '../client/concurrency/session.js';

const FLAGS = {
  ttl: valueFlag('int', '10', 'seconds after which the lock is freed if this command dies'),
  try: boolFlag('do not wait: exit with 75 if another client holds the lock'),
  timeout: valueFlag('duration', '0s', 'wait at most this long for the lock, then exit with 124'),
  'stop-on-loss': boolFlag(
    'if the lock is lost, send SIGTERM to the program and its children, and exit with 76',
  ),
  'kill-after': valueFlag('duration', '10s', 'with --stop-on-loss, send SIGKILL after this time'),
};

type Input = ParsedArguments<typeof FLAGS>;

/**
 * `lock`: acquires a lock and holds it until a signal arrives or a program has ended (etcd:
 * etcdctl/ctlv3/command/lock_command.go). It waits for the lock without a time limit, unless
 * `--try` or `--timeout` is given.
 */
export default class LockCommand extends ClientCommand<typeof FLAGS> {
  static override summary = 'Acquires a lock and holds it, or runs a program under it';
  static override description =
    'Waits for a lock. Then runs the program and passes on its exit code, or holds the lock until a signal arrives. If the lock was lost while the program ran, the exit code is never 0. Put -- before a program that has flags.';
  static override knownAs = ['mutex|acquire|flock'];
  static override formats = RESPONSE_FORMATS;
  static override usage = 'lock <lockname> [exec-command arg1 arg2 ...]';
  static override examples = [
    '<%= config.bin %> lock deployment ./deploy.sh',
    '# For cron: on one machine only, and never without the lock\n<%= config.bin %> lock nightly --try --stop-on-loss -- ./report.sh --all',
  ];
  static override section: Section = 'Concurrency commands';
  static override flags = FLAGS;

  protected override async execute(input: Input): Promise<void> {
    const [name, ...words] = input.positionals;
    if (name === undefined) {
      throw badArguments('lock takes a lock name argument and an optional command to execute');
    }
    const { flags } = input;
    checkFlags(input);
    // `--try` means a wait of 0 ms. It excludes `--timeout`, so that flag then has its default of
    // 0.
    const maxWaitMillis = flags.try || input.given.has('timeout') ? flags.timeout : undefined;
    // Load the code that runs programs before acquiring the lock, so that the lock is not held
    // while it loads.
    if (words.length > 0) await import('../cli/terminal/run-program.js');
    await this.withClient('none', async (context) => {
      const ttlSeconds = this.#ttl(flags.ttl);
      const held = await acquireLock(context, { name, ttlSeconds, maxWaitMillis });
      if (held === undefined) throw busyFailure(name, flags);
      if (words.length === 0) return holdUntilSignal(held, context, this.terminal);
      await runUnderLock(words, held, this.terminal, {
        stopsOnLoss: flags['stop-on-loss'],
        graceMillis: flags['kill-after'],
      });
    });
  }

  /**
   * Returns the TTL of the lock's lease. As in etcdctl, a value that is not positive is replaced by
   * the default, with a warning.
   */
  #ttl(seconds: number): number {
    if (seconds > 0) return seconds;
    const logger = new ToolLogger(this.terminal, 'info', 'etcd-client', 'commands/lock.ts');
    logger.warn('WithTTL(): TTL should be > 0, preserving current TTL', {
      'current-session-ttl': DEFAULT_SESSION_TTL_SECONDS,
    });
    return DEFAULT_SESSION_TTL_SECONDS;
  }
}

/** @throws CommandFailure if the flags contradict each other */
function checkFlags({ flags, given, positionals }: Input): void {
  if (flags.try && given.has('timeout'))
    throw badArguments('--try and --timeout are mutually exclusive');
  if (flags.timeout < 0 || flags['kill-after'] < 0) {
    throw badArguments('--timeout and --kill-after must not be negative');
  }
  if (flags['stop-on-loss'] && positionals.length < 2) {
    throw badArguments('--stop-on-loss needs a command to execute');
  }
  if (given.has('kill-after') && !flags['stop-on-loss']) {
    throw badArguments('--kill-after needs --stop-on-loss');
  }
}

/** Returns the failure for a lock that another client did not release in time. */
function busyFailure(name: string, flags: Input['flags']): CommandFailure {
  const held = `the lock ${shownText(name)} is held by another client`;
  if (flags.try) return new CommandFailure(ExitCode.LockBusy, held);
  const waited = formatGoMillis(flags.timeout);
  return new CommandFailure(ExitCode.TimedOut, `timed out after ${waited}: ${held}`);
}
