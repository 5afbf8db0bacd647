import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { execa } from 'execa';
import { EtcdProcess } from '../../src/testing/real/etcd-process.js';
import { freePort } from './loopback.js';
import { CHEAP_HASHES, PATIENCE_MILLIS } from './patience.js';
import { MAIN_RELEASE, REAL_ENVIRONMENT, type RealRelease } from './real-programs.js';

const POLL_MILLIS = 25;
/** Another process may take a free port before etcd binds it. No other failure is retried. */
const START_ATTEMPTS = 3;
const PORT_IS_TAKEN = /address already in use/;

export { hasRealEtcd } from './real-programs.js';

export interface RealEtcdOptions {
  /** The release of etcd and of its etcdctl; default: the main one. */
  readonly release?: RealRelease | undefined;
  /** Command line of another program with the same flags as etcd. */
  readonly program?: readonly [string, ...string[]];
  /** Additional flags for etcd. */
  readonly flags?: readonly string[];
  /** Reuses this data directory of a stopped instance. */
  readonly dataDir?: string;
  /** The ports to reuse after a restart. */
  readonly ports?: RealEtcdPorts;
}

export interface RealEtcdPorts {
  readonly client: number;
  readonly peer: number;
}

/** A running member: a real etcd, or {@link RealEtcdOptions.program}. */
export interface RealEtcd {
  /** `127.0.0.1:<port>`. */
  readonly endpoint: string;
  readonly ports: RealEtcdPorts;
  readonly dataDir: string;
  /** Runs the real etcdctl and returns its stdout. */
  ctl(args: readonly string[], input?: string): Buffer;
  /** Runs a long-running etcdctl command until it has written `length` bytes to stdout. */
  ctlUntil(args: readonly string[], length: number): Promise<Buffer>;
  /** Kills the process and keeps the data. */
  kill(): Promise<void>;
  /** Ends the process gracefully and keeps the data. */
  terminate(): Promise<void>;
  /** Stops the process and removes its data. */
  stop(): Promise<void>;
}

/** Starts a real etcd on free loopback ports and waits until it is ready. */
export async function startRealEtcd(options: RealEtcdOptions = {}): Promise<RealEtcd> {
  for (let attempt = 1; ; attempt++) {
    const ports = options.ports ?? { client: await freePort(), peer: await freePort() };
    const dataDir = options.dataDir ?? mkdtempSync(join(tmpdir(), 'real-etcd-'));
    try {
      return await startOn(options, ports, dataDir);
    } catch (error) {
      if (attempt === START_ATTEMPTS || !PORT_IS_TAKEN.test(String(error))) throw error;
    }
  }
}

async function startOn(
  { release = MAIN_RELEASE, program = [release.etcd], flags = [] }: RealEtcdOptions,
  ports: RealEtcdPorts,
  dataDir: string,
): Promise<RealEtcd> {
  const client = `http://127.0.0.1:${ports.client}`;
  const peer = `http://127.0.0.1:${ports.peer}`;
  const child = new EtcdProcess([
    ...program,
    '--name=real',
    `--data-dir=${dataDir}`,
    `--listen-client-urls=${client}`,
    `--advertise-client-urls=${client}`,
    `--listen-peer-urls=${peer}`,
    `--initial-advertise-peer-urls=${peer}`,
    `--initial-cluster=real=${peer}`,
    CHEAP_HASHES,
    ...flags,
  ]);
  // With this flag, the client port serves only gRPC.
  const http = /--listen-client-http-urls=http:\/\/([^\s,]+)/.exec(flags.join(' '))?.[1];
  try {
    await untilServing(child, http ?? `127.0.0.1:${ports.client}`);
  } catch (error) {
    await child.end('SIGKILL');
    throw error;
  }
  const endpoint = `127.0.0.1:${ports.client}`;
  return {
    endpoint,
    ports,
    dataDir,
    ctl: (args, input = '') =>
      execFileSync(release.etcdctl, [`--endpoints=${endpoint}`, ...args], {
        input,
        stdio: ['pipe', 'pipe', 'pipe'],
        env: REAL_ENVIRONMENT,
      }),
    ctlUntil: (args, length) =>
      runUntil(release.etcdctl, [`--endpoints=${endpoint}`, ...args], length),
    kill: () => child.end('SIGKILL'),
    terminate: () => child.end('SIGTERM'),
    stop: async () => {
      await child.end('SIGKILL');
      rmSync(dataDir, { recursive: true, force: true });
    },
  };
}

async function runUntil(etcdctl: string, args: readonly string[], length: number): Promise<Buffer> {
  const child = execa(etcdctl, args, {
    stdin: 'ignore',
    stderr: 'ignore',
    env: REAL_ENVIRONMENT,
    extendEnv: false,
    encoding: 'buffer',
    stripFinalNewline: false,
    reject: false,
    timeout: PATIENCE_MILLIS,
    killSignal: 'SIGKILL',
  });
  let printed = 0;
  child.stdout?.on('data', (chunk: Buffer) => {
    printed += chunk.length;
    if (printed >= length) child.kill('SIGKILL');
  });
  return Buffer.from((await child).stdout);
}

/** Waits until etcd answers its health check, which needs a leader. */
async function untilServing(child: EtcdProcess, address: string): Promise<void> {
  const end = performance.now() + PATIENCE_MILLIS;
  while (!(await isHealthy(address))) {
    if (!child.isRunning || performance.now() > end) {
      await child.end('SIGKILL');
      throw new Error(`etcd did not start: ${await child.ended}`);
    }
    await sleep(POLL_MILLIS);
  }
}

function isHealthy(address: string): Promise<boolean> {
  return new Promise((resolve) => {
    const [host = '', port = ''] = address.split(':');
    const socket = connect(Number(port), host);
    let answer = '';
    socket.on('connect', () =>
      socket.write(`GET /health HTTP/1.1\r\nHost: ${address}\r\nConnection: close\r\n\r\n`),
    );
    socket.on('data', (chunk: Buffer) => {
      answer += chunk.toString();
    });
    socket.on('error', () => resolve(false));
    socket.on('close', () => resolve(answer.includes('"health":"true"')));
  });
}
