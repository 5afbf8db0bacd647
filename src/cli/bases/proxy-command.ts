import type { Flags } from '../../base/flags/declaration.js';
import type { ProxyHost, ProxyStartError } from '../../server/proxy/proxy-host.js';
import type { ProgramName, Section } from '../catalog/programs.js';
import { CommandFailure, ExitCode } from '../exit.js';
import { logsForTerminal, processNotifier } from '../serve/serve-host.js';
import { BaseCommand } from './base-command.js';

/**
 * Base of `gateway start` and `grpc-proxy start`, which run a proxy until a signal ends the
 * process. They take no global flags, and no environment variable sets their flags.
 */
export abstract class ProxyCommand<Declared extends Flags> extends BaseCommand<Declared> {
  static override section: Section = 'Server commands';
  static override programs: readonly ProgramName[] = ['etcdkit', 'etcd'];

  protected override declaredFlags(): Flags {
    return this.ownFlags();
  }

  /** Starts a proxy and never returns. @throws CommandFailure if the proxy cannot start */
  protected async serve(start: (host: ProxyHost) => Promise<unknown>): Promise<never> {
    const { environment, errorIsTerminal, out, error } = this.terminal;
    await this.invocation.tuneForLongRun?.();
    try {
      await start({
        environment,
        stdout: out,
        stderr: error,
        stderrIsTerminal: logsForTerminal(this.invocation.program, errorIsTerminal),
        runtimeVersion: `node${process.versions.node}`,
        ...processNotifier(),
      });
    } catch (failure) {
      if (!isStartError(failure)) throw failure;
      (failure.output === 'stdout' ? out : error)(`${failure.message}\n`);
      throw new CommandFailure(ExitCode.Error);
    }
    return new Promise(() => {});
  }
}

/**
 * Checks the error's name instead of its class, because the class is loaded only with the proxy.
 */
function isStartError(error: unknown): error is ProxyStartError {
  return error instanceof Error && error.name === 'ProxyStartError';
}
