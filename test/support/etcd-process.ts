import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { binaryPath } from './binary.js';
import { CHEAP_HASHES } from './patience.js';

/** The exit code and the output of a server process that has ended. */
export interface EtcdExit {
  readonly code: number | NodeJS.Signals;
  /** Everything that the process wrote to stderr. */
  readonly stderr: string;
}

/** One line of a server's log. */
export type LogLine = Readonly<Record<string, unknown>> & {
  readonly level: string;
  readonly msg: string;
};

/** A server in its own process. */
export interface EtcdProcess {
  /** Client address `127.0.0.1:PORT`; set once {@link EtcdProcess.ready} has resolved. */
  readonly endpoint: string;
  readonly child: ChildProcessWithoutNullStreams;
  /** Resolves when the server is ready, or when it exits before becoming ready. */
  readonly ready: Promise<'serving' | 'ended'>;
  readonly exit: Promise<EtcdExit>;
  /** Sends a signal if the process is still running, and waits for it to exit. */
  kill(signal: NodeJS.Signals): Promise<EtcdExit>;
}

const ANY_PORT = 'http://127.0.0.1:0';

/**
 * Starts bin/etcd.js on free ports of the loopback interface.
 * @param descriptors limit of open files and connections; default: the limit of this process
 */
export function spawnEtcd(
  dataDirectory: string,
  flags: readonly string[] = [],
  descriptors?: number,
  environment: Readonly<Record<string, string>> = {},
): EtcdProcess {
  const limit = descriptors === undefined ? '' : `ulimit -n ${descriptors} && `;
  const child = spawn(
    '/bin/sh',
    [
      '-c',
      `${limit}exec "$0" "$@"`,
      process.execPath,
      binaryPath('etcd'),
      `--data-dir=${dataDirectory}`,
      `--listen-client-urls=${ANY_PORT}`,
      `--advertise-client-urls=${ANY_PORT}`,
      `--listen-peer-urls=${ANY_PORT}`,
      CHEAP_HASHES,
      ...flags,
    ],
    { env: { PATH: process.env.PATH ?? '', ...environment } },
  );
  let stderr = '';
  const exit = new Promise<EtcdExit>((resolve, reject) => {
    child.on('error', reject);
    child.on('close', (code, signal) => resolve({ code: code ?? signal ?? -1, stderr }));
  });
  let endpoint = '';
  const ready = new Promise<'serving' | 'ended'>((resolve) => {
    child.stderr.on('data', (chunk: Buffer) => {
      stderr += chunk.toString();
      if (endpoint !== '' || !stderr.includes('"ready to serve client requests"')) return;
      endpoint = /"listening for client traffic","address":"([^"]+)"/.exec(stderr)?.[1] ?? '';
      resolve('serving');
    });
    exit.then(
      () => resolve('ended'),
      () => resolve('ended'),
    );
  });
  return {
    get endpoint() {
      return endpoint;
    },
    child,
    ready,
    exit,
    kill(signal) {
      if (child.exitCode === null && child.signalCode === null) child.kill(signal);
      return exit;
    },
  };
}

/** Starts a server and waits until it is ready. @throws Error with its log if it exits first */
export async function startEtcdProcess(
  dataDirectory: string,
  flags: readonly string[] = [],
): Promise<EtcdProcess> {
  const server = spawnEtcd(dataDirectory, flags);
  if ((await server.ready) === 'serving') return server;
  const { code, stderr } = await server.exit;
  throw new Error(`the server ended with ${code}: ${stderr}`);
}

/** Parses the JSON lines of a log. */
export function logLines(stderr: string): LogLine[] {
  return stderr
    .split('\n')
    .filter((line) => line.startsWith('{'))
    .map((line) => JSON.parse(line) as LogLine);
}
