/**
 * Connects the server to the real process. The code in `server/` does not touch the environment,
 * the standard streams, signals or the exit code itself, so that tests can run servers in their own
 * process. It gets them as a {@link ServeHost}, which this file builds.
 */

import { readFileSync } from 'node:fs';
import { isUnderNohup } from '../../base/platform/process/nohup.js';
import {
  type NotifyServiceManager,
  serviceManagerAt,
} from '../../base/platform/process/service-manager.js';
import { raise } from '../../base/platform/process/signals.js';
import { SYSTEM_NAME } from '../../base/platform/process/system-name.js';
import { BUILD_COMMIT } from '../../base/version.js';
import type { ServeEnd, ServeHost, StopSignal } from '../../server/serve.js';
import type { ProgramName } from '../catalog/programs.js';

/** Signals that stop a server. */
const SIGNALS: readonly StopSignal[] = ['SIGHUP', 'SIGINT', 'SIGTERM'];

/**
 * Whether the log on stderr is written for a person. That is the case on a terminal, except under
 * the name `etcd`, which keeps etcd's JSON lines: programs that parse those lines often attach a
 * terminal too (`docker run -t`, etcd's test harness).
 */
export function logsForTerminal(program: ProgramName, isTerminal: boolean): boolean {
  return isTerminal && program !== 'etcd';
}

/** The interface between a server and this process, which was started under the name `program`. */
export function processServeHost(program: ProgramName = 'etcdkit'): ServeHost {
  return {
    environment: process.env,
    build: {
      gitSha: BUILD_COMMIT,
      runtime: `node${process.versions.node}`,
      platform: `${SYSTEM_NAME}/${process.arch}`,
    },
    readFile: (path) => readFileSync(path),
    connectDiscovery: async (settings) =>
      (await import('../connection/discovery-store.js')).connectDiscovery(settings),
    ...processNotifier(),
    stdout: (text) => void process.stdout.write(text),
    stderr: (text) => void process.stderr.write(text),
    stderrIsTerminal: logsForTerminal(program, process.stderr.isTTY === true),
    onStopSignal(callback) {
      let signalled = false;
      for (const signal of SIGNALS) {
        // etcd does not handle SIGHUP, and under `nohup` the user wants it ignored.
        if (signal === 'SIGHUP' && (program === 'etcd' || isUnderNohup())) continue;
        process.on(signal, () => {
          if (!signalled) callback(signal);
          signalled = true;
        });
      }
    },
  };
}

/**
 * Returns a function that reports the state of the server to a service manager such as systemd, if
 * one has started this process and set NOTIFY_SOCKET.
 */
export function processNotifier(): { readonly notifyServiceManager?: NotifyServiceManager } {
  const socket = process.env.NOTIFY_SOCKET ?? '';
  if (socket === '') return {};
  return {
    async notifyServiceManager(state) {
      await serviceManagerAt(socket)(state);
    },
  };
}

/**
 * Ends the process. If a signal stopped the server, raises that signal again so that the parent
 * process sees it as the cause of the exit.
 */
export async function exitAs(end: ServeEnd): Promise<never> {
  // Flushing the output or exiting can block, for example on a full pipe or a stalled disk. Remove
  // the handlers, so that a further signal still ends the process.
  for (const signal of SIGNALS) process.removeAllListeners(signal);
  await flushed(process.stdout);
  await flushed(process.stderr);
  if (end.kind === 'exit') process.exit(end.code);
  // The first process of a container (PID 1) is not terminated by a signal that it sends to itself,
  // so it has to exit instead.
  if (process.pid === 1) process.exit(0);
  raise(end.signal);
  return new Promise(() => {});
}

function flushed(stream: NodeJS.WriteStream): Promise<void> {
  return new Promise((resolve) => {
    stream.write('', () => resolve());
  });
}
