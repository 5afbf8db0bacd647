import { aborted } from '../base/aborted.js';
import { argumentBytes } from '../base/argument-bytes.js';
import { boolFlag, valueFlag } from '../base/flags/declaration.js';
import { formatGoMillis } from '../base/go-format.js';
import { nodeClock } from '../base/platform/time/node-clock.js';
import { shownText } from '../base/shown-key.js';
import { LeasedWork } from '../cli/cluster/leased-work.js';
import { badArguments, CommandFailure, ExitCode } from '../cli/exit.js';
import type { ParsedArguments } from '../cli/frame/args/flag-set.js';
import { ClientCommand, type ClientContext } from '../cli/frame/bases/client-command.js';
import type { Section } from '../cli/frame/catalog/programs.js';
import { ETCD_SIGNALS, ignoringSignals } from '../cli/frame/terminal/interruption.js';
import { ToolLogger } from '../cli/frame/terminal/tool-log.js';
import { RESPONSE_FORMATS } from '../cli/output/output-format.js';
import { heldAt, isLostBefore } from '../client/concurrency/key-loss.js';
import { Lock, LockError } from '../client/concurrency/lock.js';
import { DEFAULT_SESSION_TTL_SECONDS, Session } from '../client/concurrency/session.js';

const FLAGS = {
  ttl: valueFlag('int', '10', 'seconds after which the lock is freed if this command dies'),
  try: boolFlag('do not wait: exit with 75 if another holds the lock'),
  timeout: valueFlag('duration', '0s', 'wait at most this long for the lock, then exit with 124'),
  'stop-on-loss': boolFlag(
    'if the lock is lost, send SIGTERM to the program and its children, and exit with 76',
  ),
  'kill-after': valueFlag('duration', '10s', 'with --stop-on-loss, send SIGKILL after this time'),
};

type Input = ParsedArguments<typeof FLAGS>;

const EXPIRED = 'mutex: session is expired';

/**
 * `lock`: acquires a lock and holds it until a signal arrives or a program has ended (etcd:
 * etcdctl/ctlv3/command/lock_command.go). It has no deadline, except with `--try` or `--timeout`.
 */
export default class LockCommand extends ClientCommand<typeof FLAGS> {
  static override summary = 'Waits for a lock and holds it, or runs a program under it';
  static override description =
    'Waits for a lock. Then runs the program and passes on its exit code, or holds the lock until a signal arrives. If the lock was lost while the program ran, the exit code is never 0. Put -- before a program that has flags.';
  static override knownAs = ['mutex|acquire|flock'];
  static override formats = RESPONSE_FORMATS;
  static override usage = 'lock <lockname> [exec-command arg1 arg2 ...]';
  static override changesCluster = true;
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
    const patience = patienceOf(input);
    // Import the module before acquiring the lock, so that other clients do not wait for the
    // import.
    if (words.length > 0) await import('../cli/frame/terminal/run-program.js');
    await this.withClient('none', async (context) => {
      const { client, session } = context;
      const started = nodeClock.monotonicMillis();
      const callMillis = session.flags['command-timeout'];
      // However short the patience, the cluster gets the usual time to answer.
      const options =
        patience === undefined ? {} : { deadlineMillis: started + Math.max(patience, callMillis) };
      const lease = await Session.open(client, this.#ttl(input.flags.ttl), options);
      const work = new LeasedWork(client, lease, callMillis);
      const lock = new Lock(lease, argumentBytes(name));
      if (patience === undefined) {
        await work.wait(lock.acquire({ signal: work.interrupted }), EXPIRED);
      } else if (!(await acquireUntil(started + patience, lock, work))) {
        // This also removes the key from the queue.
        await work.finish(lease.close());
        const held = `the lock ${shownText(name)} is held by another`;
        throw input.flags.try
          ? new CommandFailure(ExitCode.LockBusy, held)
          : new CommandFailure(
              ExitCode.TimedOut,
              `timed out after ${formatGoMillis(patience)}: ${held}`,
            );
      }
      if (words.length === 0) await this.#hold(lock, work, context);
      else await this.#run(words, lock, work, input.flags);
    });
  }

  /** Returns the TTL of the lease. A value that is not positive only causes a warning. */
  #ttl(seconds: number): number {
    if (seconds > 0) return seconds;
    const logger = new ToolLogger(this.terminal, 'info', 'etcd-client', 'commands/lock.ts');
    logger.warn('WithTTL(): TTL should be > 0, preserving current TTL', {
      'current-session-ttl': DEFAULT_SESSION_TTL_SECONDS,
    });
    return DEFAULT_SESSION_TTL_SECONDS;
  }

  /** Prints the key of the lock, then holds the lock until a signal arrives. */
  async #hold(lock: Lock, work: LeasedWork, { client, printer }: ClientContext): Promise<void> {
    const response = await work.wait(client.kv.range({ key: lock.key }), 'session expired');
    if (response.kvs.length === 0) throw new CommandFailure(ExitCode.Error, 'lock lost on init');
    this.terminal.out(printer.get(response));
    await work.hold(response, 'session expired');
    await work.finish(lock.release());
  }

  /** Runs a program while this process holds the lock, and passes on its exit code. */
  async #run(
    words: readonly string[],
    lock: Lock,
    work: LeasedWork,
    { 'stop-on-loss': stops, 'kill-after': graceMillis }: Input['flags'],
  ): Promise<void> {
    const { runProgram } = await import('../cli/frame/terminal/run-program.js');
    const { client, lost: leaseLost } = lock.session;
    const [running, loss] = [new AbortController(), new AbortController()];
    const lose = (): void => {
      if (loss.signal.aborted || running.signal.aborted) return;
      const next = stops ? 'stopping the command' : 'the command is still running';
      const cause = 'its lease has expired or its key was deleted';
      this.terminal.error(`Warning: the lock is lost because ${cause}; ${next}.\n`);
      loss.abort();
    };
    void aborted(leaseLost).then(lose);
    // A lock that can no longer be watched counts as lost.
    isLostBefore(running.signal, client, lock, lock.header?.revision ?? 0).then(lose, lose);
    const environment = {
      ETCD_LOCK_KEY: lock.key.toString(),
      ETCD_LOCK_REV: String(lock.header?.revision ?? 0),
      // As in etcdctl, variables that already exist take precedence.
      ...this.terminal.environment,
    };
    const stop = stops ? { signal: loss.signal, graceMillis } : undefined;
    const failure = await ignoringSignals(
      () => runProgram(words, environment, { stop }),
      ETCD_SIGNALS,
    );
    running.abort();
    const isStopped = stops && loss.signal.aborted;
    // Only the cluster knows whether the key was there all the time.
    const released = work.finish(
      heldAt(client, lock).then(async (revision) => {
        await lock.release();
        return revision !== undefined;
      }),
    );
    const wasHeld = await released.catch((error: unknown) => {
      // Report what happened to the program instead. The lock becomes free when the lease expires.
      if (failure === undefined && !loss.signal.aborted) throw error;
      return false;
    });
    if (isStopped) {
      throw new CommandFailure(ExitCode.LockLost, 'the lock was lost, so the command was stopped');
    }
    if (failure !== undefined) throw new CommandFailure(failure.exitCode, failure.message);
    if (wasHeld) return;
    throw new CommandFailure(ExitCode.LockLost, 'the lock was lost while the command ran', {
      hint: 'another may have held it meanwhile; --stop-on-loss stops a command that loses its lock',
    });
  }
}

/**
 * Returns how long to wait for the lock, or undefined for no limit.
 * @throws CommandFailure if the flags contradict each other
 */
function patienceOf({ flags, given, positionals }: Input): number | undefined {
  if (flags.try && given.has('timeout'))
    throw badArguments('--try and --timeout exclude each other');
  if (flags.timeout < 0 || flags['kill-after'] < 0) {
    throw badArguments('--timeout and --kill-after must not be negative');
  }
  if (flags['stop-on-loss'] && positionals.length < 2) {
    throw badArguments('--stop-on-loss needs a command to execute');
  }
  if (given.has('kill-after') && !flags['stop-on-loss']) {
    throw badArguments('--kill-after needs --stop-on-loss');
  }
  return flags.try || given.has('timeout') ? flags.timeout : undefined;
}

/** Tries once, then waits until `endMillis`. Returns whether the lock was acquired. */
async function acquireUntil(endMillis: number, lock: Lock, work: LeasedWork): Promise<boolean> {
  const { interrupted: signal } = work;
  try {
    await work.finish(lock.tryAcquire());
    return true;
  } catch (error) {
    if (!(error instanceof LockError)) throw error;
  }
  const millis = endMillis - nodeClock.monotonicMillis();
  if (millis <= 0) return false;
  const late = new Promise<boolean>((resolve) => nodeClock.setTimer(millis, () => resolve(false)));
  return work.wait(Promise.race([lock.acquire({ signal }).then(() => true), late]), EXPIRED);
}
