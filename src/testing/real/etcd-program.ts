import { execa } from 'execa';
import { quoteGo } from '../../base/go-format.js';
import { isErrno } from '../../base/platform/errno.js';
import { nodeEnvironment } from '../../base/platform/process/node-environment.js';
import { HAS_PROCESS_GROUPS } from '../../base/platform/process/process-group.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { isAtLeast } from '../../base/release.js';
import { ToolError } from '../../base/tool-error.js';

const OLDEST_SERIES = '3.4';
const VERSION_MILLIS = 20_000;
const MAX_VERSION_BYTES = 64 * 1024;
const MAX_SHOWN_CHARACTERS = 200;

/** Variables that would configure a member, or make it contact something outside the test. */
const FOREIGN_VARIABLE = /^(ETCD_(?!UNSUPPORTED_ARCH$)|OTEL_|NOTIFY_SOCKET$|(https?|all)_proxy$)/i;

/** A real etcd on this machine. */
export interface EtcdProgram {
  /** A path, or a name to search for. */
  readonly command: string;
  /** For example `3.5.21`. */
  readonly version: string;
}

/** Returns the variables of this process that a member may have. */
export function etcdEnvironment(): Record<string, string | undefined> {
  return Object.fromEntries(
    Object.entries(nodeEnvironment).filter(([name]) => !FOREIGN_VARIABLE.test(name)),
  );
}

/**
 * Asks a program for its version.
 * @throws ToolError unless it is an etcd that test clusters can run
 */
export async function examineEtcd(command: string): Promise<EtcdProgram> {
  const refusal = (reason: string): ToolError =>
    new ToolError('failed', `cannot run ${quoteGo(command)} as etcd: ${reason}`);
  if (!HAS_PROCESS_GROUPS) throw refusal('this system has neither unix sockets nor signals');
  const asked = execa(command, ['--version'], {
    env: etcdEnvironment(),
    extendEnv: false,
    stdin: 'ignore',
    all: true,
    maxBuffer: MAX_VERSION_BYTES,
    reject: false,
  });
  // execa's own time limit would stand still under the fake timers of a test.
  const timer = nodeClock.setTimer(VERSION_MILLIS, () => asked.kill('SIGKILL'));
  const answer = await asked.finally(() => timer.cancel());
  if (isErrno(answer, 'ENOENT', 'ENOTDIR')) {
    throw refusal(command.includes('/') ? 'there is no such file' : 'it is not found in $PATH');
  }
  if (isErrno(answer, 'EACCES')) throw refusal('it is no executable file');
  const [, version] = /^etcd Version: v?(\d+\.\d+\.\S+)/m.exec(answer.all ?? '') ?? [];
  if (version === undefined) {
    const line = answer.all?.trim().split('\n', 1)[0]?.slice(0, MAX_SHOWN_CHARACTERS);
    const said = line ? `prints ${quoteGo(line)}` : 'prints nothing';
    throw refusal(`with --version it ${said}, and not "etcd Version: …"`);
  }
  if (!isAtLeast(version, OLDEST_SERIES)) {
    throw refusal(`it is etcd ${version}, and the oldest release that works is ${OLDEST_SERIES}`);
  }
  return { command, version };
}
