import { aborted } from '../base/aborted.js';
import { argumentBytes } from '../base/argument-bytes.js';
import { valueFlag } from '../base/flags/declaration.js';
import type { ParsedArguments } from '../cli/args/flag-set.js';
import { ClientCommand, type ClientContext } from '../cli/bases/client-command.js';
import type { Section } from '../cli/catalog/programs.js';
import { LeasedWork } from '../cli/cluster/leased-work.js';
import { CommandFailure, ExitCode } from '../cli/exit.js';
import { ignoringSignals } from '../cli/terminal/interruption.js';
import { ToolLogger } from '../cli/terminal/tool-log.js';
import { Lock } from '../client/concurrency/lock.js';
import { DEFAULT_SESSION_TTL_SECONDS, Session } from '../client/concurrency/session.js';

const FLAGS = {
  ttl: valueFlag('int', '10', 'seconds after which the lock is freed if this command dies'),
};

/**
 * `lock`: acquires a lock and holds it until a signal arrives or a program has ended (etcd:
 * etcdctl/ctlv3/command/lock_command.go). It has no deadline.
 */
export default class LockCommand extends ClientCommand<typeof FLAGS> {
  static override summary = 'Waits for a lock and holds it, or runs a program under it';
  static override usage = 'lock <lockname> [exec-command arg1 arg2 ...]';
  static override examples = ['<%= config.bin %> lock deployment ./deploy.sh'];
  static override section: Section = 'Concurrency commands';
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const [name, ...words] = input.positionals;
    if (name === undefined) {
      throw new CommandFailure(
        ExitCode.BadArguments,
        'lock takes a lock name argument and an optional command to execute',
      );
    }
    // Import the module before acquiring the lock, so that other clients do not wait for the
    // import.
    if (words.length > 0) await import('../cli/terminal/run-program.js');
    await this.withClient('none', async (context) => {
      const { client, session } = context;
      const lease = await Session.open(client, this.#ttl(input.flags.ttl));
      const work = new LeasedWork(client, lease, session.flags['command-timeout']);
      const lock = new Lock(lease, argumentBytes(name));
      const { interrupted: signal } = work;
      await work.wait(lock.acquire({ signal }), 'mutex: session is expired');
      await (words.length > 0 ? this.#run(words, lock, work) : this.#hold(lock, work, context));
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
    await work.wait(aborted(work.interrupted), 'session expired');
    await work.finish(lock.release());
  }

  /** Runs a program while this process holds the lock, and passes on its exit code. */
  async #run(words: readonly string[], lock: Lock, work: LeasedWork): Promise<void> {
    const { runProgram } = await import('../cli/terminal/run-program.js');
    const { lost } = lock.session;
    const warn = (): void => {
      this.terminal.error(
        'Warning: the lock is lost because its lease has expired; the command is still running.\n',
      );
    };
    lost.addEventListener('abort', warn);
    const environment = {
      ETCD_LOCK_KEY: lock.key.toString(),
      ETCD_LOCK_REV: String(lock.header?.revision ?? 0),
      // As in etcdctl, variables that already exist take precedence.
      ...this.terminal.environment,
    };
    const failure = await ignoringSignals(() => runProgram(words, environment));
    lost.removeEventListener('abort', warn);
    const release = work.finish(lock.release());
    if (failure === undefined) {
      await release;
      return;
    }
    // Ignore release errors, so that the program's failure is reported. If the lock cannot be
    // released, it becomes free when the lease expires.
    await release.catch(() => undefined);
    throw new CommandFailure(failure.exitCode, failure.message);
  }
}
