import { type Flags, INHERITED_GROUP, type NoFlags } from '../../base/flags/declaration.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import type { CallOptions } from '../../client/caller.js';
import type { Client } from '../../client/client.js';
import { diagnosisText } from '../../client/diagnosis.js';
import { PROGRAMS, type ProgramName } from '../catalog/programs.js';
import { callFailure, Session } from '../connection/session.js';
import { addKeysOfSource, decodeOptions } from '../decoding/decode-flags.js';
import { CommandFailure, ExitCode } from '../exit.js';
import { createPrinter } from '../output/create-printer.js';
import { byteOptions } from '../output/encoding-flags.js';
import { isEtcdFormat, type OutputFormat, outputFormat } from '../output/output-format.js';
import type { Printer } from '../output/printer.js';
import { BaseCommand } from './base-command.js';

/**
 * When the time of `--command-timeout` starts to run. Each of etcdctl's commands follows one of
 * these rules, and ours does the same:
 * - `before-setup`: before the client connects and logs in. The variable ETCDCTL_COMMAND_TIMEOUT
 *   then has no effect, because etcdctl sets the deadline before it reads the environment.
 * - `after-setup`: when the client has logged in.
 * - `none`: never; the command waits without a limit.
 */
export type DeadlineRule = 'before-setup' | 'after-setup' | 'none';

/** Time after which a command without a deadline reports why it is still waiting. */
const WAIT_NOTICE_MILLIS = 5_000;

/** The objects that {@link ClientCommand.withClient} passes to a command. */
export interface ClientContext {
  readonly client: Client;
  readonly printer: Printer;
  readonly session: Session;
  /** Call options with the deadline of the command. */
  readonly options: CallOptions;
}

/** Base of the commands that connect to a cluster. */
export abstract class ClientCommand<
  Declared extends Flags = NoFlags,
> extends BaseCommand<Declared> {
  // The build stores each command's static properties in oclif.manifest.json. To find the inherited
  // ones, oclif walks up the base classes, but stops at the first class that declares none. This
  // class therefore has to declare at least one.
  static override programs: readonly ProgramName[] = ['etcdkit', 'etcdctl'];
  /** Tells the correction of a mistyped line that this command takes `--endpoints`. */
  static connects = true;

  /**
   * ETCDCTL_* variables that the command reads itself, in addition to the variables that set its
   * flags.
   */
  protected readonly ownVariables: readonly string[] = [];
  /**
   * The name under which the client logs failed requests on stderr. A command that reports such
   * failures itself sets it to undefined, which turns that log off.
   */
  protected readonly loggerName: string | undefined = 'etcd-client';
  /** The output formats that this command supports in addition to etcdctl's. */
  protected readonly moreFormats: readonly OutputFormat[] = ['jsonl', 'yaml'];

  /**
   * Whether the command line may name files or other clusters to use, so that the cluster of the
   * global flags is not needed at all.
   */
  protected get mayNeedNoCluster(): boolean {
    return ['from', 'to'].some((name) => this.parsedArguments.given.has(name));
  }

  /**
   * Runs `work` with a session and closes the session afterwards.
   * @param input the flags that say how to connect
   */
  protected async withSession<T>(
    work: (session: Session, printer: Printer) => Promise<T>,
    input = this.parsedArguments,
  ): Promise<T> {
    const { flags, given } = input;
    const session = await Session.open({
      terminal: this.terminal,
      inheritedFlags: this.#inheritedFlags(),
      values: flags,
      given,
      flagsWin: this.invocation.program === 'etcdkit',
      ownVariables: this.ownVariables,
      loggerName: this.#logsAttempts(flags.debug === true) ? this.loggerName : undefined,
      sharedClients: this.invocation.batch?.clients,
      batchFlags: this.invocation.batch?.input,
    });
    try {
      // As in etcdctl, ETCDCTL_WRITE_OUT can choose the printer too.
      const format = outputFormat(session.flags['write-out']);
      const decoding = await decodeOptions(flags, () => session.decryptionKeys());
      const options = {
        bytes: byteOptions(session.values, given, format, decoding),
        isTerminal: this.terminal.outIsTerminal,
      };
      if (!this.mayNeedNoCluster) await session.requireOneCluster();
      return await work(session, await createPrinter(format, session.flags.hex, options));
    } catch (error) {
      throw await session.explained(callFailure(error));
    } finally {
      session.close();
    }
  }

  /**
   * Whether the client logs each failed attempt of a request, as the line of JSON that etcdctl
   * prints. Under the name `etcdkit` that is left out unless the user is debugging, because the
   * final error says the same in plain words.
   */
  #logsAttempts(isDebugging: boolean): boolean {
    const { program, terminal } = this.invocation;
    return program !== 'etcdkit' || isDebugging || Boolean(terminal.environment.ETCD_CLIENT_DEBUG);
  }

  /**
   * Runs `work` with a client that uses all endpoints.
   * @param from the value of `--from`: endpoints or `context:NAME` to connect to instead. Empty for
   *   the cluster of the global flags.
   */
  protected async withClient(
    rule: DeadlineRule,
    work: (context: ClientContext) => Promise<void>,
    from = '',
  ): Promise<void> {
    const started = nodeClock.monotonicMillis();
    // `--command-timeout` is declared as a duration, so its value is a number of milliseconds.
    const timeout = Number(this.parsedArguments.flags['command-timeout']);
    await this.withSession(async (own, printer) => {
      this.checkFormat(printer.format);
      const session = await own.at(from, '--from');
      await addKeysOfSource(this.parsedArguments.flags, () => session.decryptionKeys());
      const client = await session.client();
      const options =
        rule === 'before-setup' ? { deadlineMillis: started + timeout } : session.deadline(rule);
      const notice =
        rule === 'none'
          ? nodeClock.setTimer(WAIT_NOTICE_MILLIS, () => this.#tellWhatItWaitsFor(client))
          : undefined;
      try {
        await work({ client, printer, session, options });
      } finally {
        notice?.cancel();
      }
    });
  }

  /**
   * Before the request is sent, rejects an etcdkit-only format that this command does not support.
   * An unsupported etcdctl format fails only after the request, as it does in etcdctl.
   * @throws CommandFailure
   */
  protected checkFormat(format: OutputFormat): void {
    if (isEtcdFormat(format) || this.moreFormats.includes(format)) return;
    throw new CommandFailure(ExitCode.BadFeature, `${format} not supported as output format`);
  }

  /**
   * Prints at which step the connection failed, for example the DNS lookup, the TCP connection or
   * the TLS handshake. Called after the command has printed its own line about the failed call.
   */
  protected async tellBrokenLayer(session: Session, error: unknown): Promise<void> {
    const cause = error instanceof CommandFailure ? error.cause : error;
    for (const diagnosis of await session.diagnoses(cause)) {
      this.terminal.error(`${diagnosisText(diagnosis)}\n`);
    }
  }

  /**
   * Prints why no server can be reached. A command that has no deadline would otherwise wait
   * silently.
   */
  #tellWhatItWaitsFor(client: Client): void {
    const problems = client.diagnoses().map(diagnosisText);
    if (problems.length === 0) return;
    this.terminal.error(`still waiting for a connection: ${problems.join('; ')}\n`);
  }

  /**
   * Returns the flags that environment variables can set: the global flags and the flags of the
   * parent command.
   */
  #inheritedFlags(): Flags {
    const inherited = Object.entries(this.ownFlags()).filter(
      ([, flag]) => flag.helpGroup === INHERITED_GROUP,
    );
    return { ...PROGRAMS[this.invocation.program].globalFlags, ...Object.fromEntries(inherited) };
  }
}
