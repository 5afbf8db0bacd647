import { execFileSync, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { closeSync, openSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { binaryPath } from '../../support/binary.js';

/** What happens to a process. */
export interface Trouble {
  /** No file may grow beyond this size. Writes then fail as on a full disk, but with EFBIG. */
  readonly maxFileBytes?: number;
  readonly output?: 'full' | 'closed';
  /** The process gets SIGKILL before this step; see {@link COUNTER}. */
  readonly killAt?: number;
  /** Root gives up the capabilities with which it ignores and changes owners and modes. */
  readonly isUnprivileged?: boolean;
}

export interface Ended {
  readonly exitCode: number | NodeJS.Signals;
  readonly stdout: string;
  readonly stderr: string;
  /** The number of steps that the process made, unless it was killed. */
  readonly steps: number;
}

/** Loaded before the program. A step is a call that changes a file, or sends to a socket. */
const COUNTER = `
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { Socket } from 'node:net';
import { isMainThread } from 'node:worker_threads';
let steps = 0;
const count = (owner, names) => {
  for (const name of names.split(' ')) {
    const call = owner[name];
    owner[name] = Object.defineProperties(function (...values) {
      if (++steps === Number(process.env.KILL_AT)) process.kill(process.pid, 'SIGKILL');
      return call.apply(this, values);
    }, Object.fromEntries(Object.getOwnPropertySymbols(call).map((key) => [key, { value: call[key] }])));
  }
};
if (isMainThread) {
  count(fs, 'write writev fsync fdatasync fchown fchmod');
  count(fs.promises, 'open rename link symlink unlink rm rmdir mkdir writeFile');
  count(Socket.prototype, '_write _writev');
  syncBuiltinESMExports();
  process.on('exit', () => fs.writeSync(3, String(steps)));
}`;

const CAPABILITIES = '-dac_override,-dac_read_search,-chown,-fowner';

function pipeWithoutReader(): number {
  const path = join(tmpdir(), `bad-day-pipe-${randomUUID()}`);
  execFileSync('mkfifo', [path]);
  const reader = openSync(path, 'r+');
  const writer = openSync(path, 'w');
  closeSync(reader);
  rmSync(path);
  return writer;
}

/** Runs the built program. What it leaves in its temporary directory is in `directory`. */
export async function runTroubled(
  directory: string,
  argv: readonly string[],
  trouble: Trouble = {},
): Promise<Ended> {
  const { maxFileBytes, output, killAt, isUnprivileged } = trouble;
  const [program = '', ...rest] = [
    ...(maxFileBytes === undefined ? [] : ['prlimit', `--fsize=${maxFileBytes}`]),
    ...(isUnprivileged
      ? ['setpriv', `--bounding-set=${CAPABILITIES}`, `--inh-caps=${CAPABILITIES}`]
      : []),
    process.execPath,
    `--import=data:text/javascript,${encodeURIComponent(COUNTER)}`,
    binaryPath('etcdkit'),
    ...argv,
  ];
  const broken = output && (output === 'full' ? openSync('/dev/full', 'w') : pipeWithoutReader());
  const child = spawn(program, rest, {
    env: {
      PATH: process.env.PATH,
      EDITOR: 'printf edited >',
      TMPDIR: directory,
      KILL_AT: String(killAt),
    },
    stdio: ['ignore', broken ?? 'pipe', 'pipe', 'pipe'],
  });
  if (broken !== undefined) closeSync(broken);
  const texts = [1, 2, 3].map((descriptor) => {
    const chunks: Buffer[] = [];
    (child.stdio[descriptor] as Readable | null)?.on('data', (chunk) => chunks.push(chunk));
    return chunks;
  });
  const [code, signal] = await once(child, 'close');
  const [stdout = '', stderr = '', steps] = texts.map((chunks) => Buffer.concat(chunks).toString());
  return { exitCode: code ?? signal, stdout, stderr, steps: Number(steps) };
}
