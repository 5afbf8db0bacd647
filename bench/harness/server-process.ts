import { type ChildProcess, spawn } from 'node:child_process';
import { closeSync, existsSync, openSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import type { PairFiles } from '../../src/protocol/tls/server/self-signed.js';
import { Connection } from '../load/connection.js';
import type { ServerAccess } from '../load/job.js';
import { encodeRequestHeaders } from '../load/request-headers.js';
import { requestMaker } from '../load/requests.js';

const START_TIMEOUT_MILLIS = 1_800_000;
const STOP_TIMEOUT_MILLIS = 60_000;
const ATTEMPT_TIMEOUT_MILLIS = 2_000;
const POLL_MILLIS = 5;
const LOG_TAIL = 2_000;

/** Both servers get these flags, so that they do the same work. */
const COMMON_FLAGS = [
  '--quota-backend-bytes=8589934592',
  '--snapshot-count=10000',
  '--logger=zap',
  '--log-level=error',
];

/** How to start a server: the program and the arguments before etcd's flags. */
export interface ServerProgram {
  readonly command: string;
  readonly args: readonly string[];
}

/** Physical memory of a process, in bytes. */
export interface Memory {
  readonly resident: number;
  readonly peak: number;
  /** The part of `resident` that is not backed by mapped files. */
  readonly anonymous: number;
}

/** Settings of a member: its program and an existing directory for its data. */
export interface MemberPlan {
  readonly name: string;
  readonly program: ServerProgram;
  /** Flags that override {@link COMMON_FLAGS}. */
  readonly flags?: readonly string[];
  readonly directory: string;
  /** The certificate that both the client port and its clients use. If absent, TLS is off. */
  readonly tls?: PairFiles | undefined;
}

/** A server process on its own loopback ports: a single server or a member of a cluster. */
export class ServerProcess {
  readonly #name: string;
  readonly #program: ServerProgram;
  readonly directory: string;
  readonly #flags: readonly string[];
  readonly peerUrl: string;
  readonly port: number;
  readonly #tls: PairFiles | undefined;
  /** The token that calls must carry; undefined if authentication is off. */
  token: string | undefined;
  /** The value of `--initial-cluster`. */
  readonly #initialCluster: string;
  #child: ChildProcess | undefined;
  #exited: Promise<void> = Promise.resolve();

  private constructor(plan: MemberPlan, port: number, peer: string, initialCluster: string) {
    this.#name = plan.name;
    this.#program = plan.program;
    this.#flags = plan.flags ?? [];
    this.directory = plan.directory;
    this.port = port;
    this.#tls = plan.tls;
    this.peerUrl = peer;
    this.#initialCluster = initialCluster;
  }

  /** Prepares a single server. */
  static async create(plan: Omit<MemberPlan, 'name'>): Promise<ServerProcess> {
    const [server] = await ServerProcess.createCluster([{ ...plan, name: 'bench' }]);
    if (server === undefined) throw new Error('no server was created');
    return server;
  }

  /** Prepares the members of one cluster. They become ready once a majority is running. */
  static async createCluster(plans: readonly MemberPlan[]): Promise<ServerProcess[]> {
    const ports = await freePorts(2 * plans.length);
    const peers = plans.map((_, index) => `http://127.0.0.1:${ports[plans.length + index]}`);
    const initialCluster = plans.map(({ name }, index) => `${name}=${peers[index]}`).join(',');
    return plans.map(
      (plan, index) =>
        new ServerProcess(plan, ports[index] ?? 0, peers[index] ?? '', initialCluster),
    );
  }

  /** Prepares a second member for this single server. */
  async createJoining(plan: Omit<MemberPlan, 'name'>): Promise<ServerProcess> {
    const [port = 0, peerPort] = await freePorts(2);
    const peer = `http://127.0.0.1:${peerPort}`;
    const flags = [...(plan.flags ?? []), '--initial-cluster-state=existing'];
    const cluster = `${this.#initialCluster},second=${peer}`;
    return new ServerProcess({ ...plan, flags, name: 'second' }, port, peer, cluster);
  }

  get access(): ServerAccess {
    return { port: this.port, tls: this.#tls, token: this.token };
  }

  get endpoint(): string {
    return `127.0.0.1:${this.port}`;
  }

  get dataDirectory(): string {
    return join(this.directory, 'data');
  }

  get pid(): number {
    if (this.#child?.pid === undefined) throw new Error('the server is not running');
    return this.#child.pid;
  }

  /**
   * Starts the process. Returns the number of seconds that it took to answer a get, which is
   * linearizable by default.
   */
  async start({ serializable = false } = {}): Promise<number> {
    const client = `${this.#tls === undefined ? 'http' : 'https'}://127.0.0.1:${this.port}`;
    const log = openSync(this.#logPath, 'a');
    const started = performance.now();
    const child = spawn(
      this.#program.command,
      [
        ...this.#program.args,
        ...COMMON_FLAGS,
        ...this.#flags,
        ...tlsFlags(this.#tls),
        `--name=${this.#name}`,
        `--data-dir=${this.dataDirectory}`,
        `--listen-client-urls=${client}`,
        `--advertise-client-urls=${client}`,
        `--listen-peer-urls=${this.peerUrl}`,
        `--initial-advertise-peer-urls=${this.peerUrl}`,
        `--initial-cluster=${this.#initialCluster}`,
      ],
      // With this variable, every start of Node.js would load all certificates of the machine.
      { stdio: ['ignore', log, log], env: { ...process.env, NODE_EXTRA_CA_CERTS: undefined } },
    );
    closeSync(log);
    this.#child = child;
    this.#exited = new Promise((resolve) => {
      child.once('exit', () => resolve());
      child.once('error', () => resolve());
    });
    while (!(await answersGet(this.access, serializable))) {
      if (!isRunning(child) || performance.now() - started > START_TIMEOUT_MILLIS) {
        this.killNow();
        throw new Error(`${this.#program.command} did not start:\n${this.#logTail()}`);
      }
      await new Promise((resolve) => setTimeout(resolve, POLL_MILLIS));
    }
    return (performance.now() - started) / 1000;
  }

  /** Stops the process gracefully and waits for it to exit. */
  async stop(): Promise<void> {
    this.#child?.kill('SIGTERM');
    const timer = setTimeout(() => this.#child?.kill('SIGKILL'), STOP_TIMEOUT_MILLIS);
    await this.#exited;
    clearTimeout(timer);
  }

  /** Kills the process without waiting for it to exit. */
  killNow(): void {
    this.#child?.kill('SIGKILL');
  }

  /** Kills the process and waits for it to exit. */
  async kill(): Promise<void> {
    this.killNow();
    await this.#exited;
  }

  /** Returns the CPU time so far, of the living threads or of the first one. */
  cpuSeconds(which: 'all' | 'main' = 'all'): number {
    const tasks = `/proc/${this.pid}/task`;
    const nanosOf = (task: string | number): number =>
      Number.parseInt(readFileSync(`${tasks}/${task}/schedstat`, 'latin1'), 10);
    const nanos = which === 'main' ? [nanosOf(this.pid)] : readdirSync(tasks).map(nanosOf);
    return nanos.reduce((sum, each) => sum + each, 0) / 1e9;
  }

  /** Returns the length of the database file. */
  databaseBytes(): number {
    const path = join(this.directory, 'data/member/snap/db');
    return statSync(existsSync(`${path}.lmdb`) ? `${path}.lmdb` : path).size;
  }

  memory(): Memory {
    return memoryOf(this.pid);
  }

  get #logPath(): string {
    return join(this.directory, 'log');
  }

  #logTail(): string {
    return readFileSync(this.#logPath, 'utf8').slice(-LOG_TAIL);
  }
}

export function memoryOf(pid: number): Memory {
  const status = readFileSync(`/proc/${pid}/status`, 'latin1');
  const octets = (field: string): number =>
    Number(new RegExp(`^${field}:\\s+(\\d+) kB$`, 'm').exec(status)?.[1]) * 1024;
  return { resident: octets('VmRSS'), peak: octets('VmHWM'), anonymous: octets('RssAnon') };
}

function tlsFlags(tls: PairFiles | undefined): string[] {
  if (tls === undefined) return [];
  const { certFile, keyFile } = tls;
  return [
    `--cert-file=${certFile}`,
    `--key-file=${keyFile}`,
    `--trusted-ca-file=${certFile}`,
    '--client-cert-auth',
  ];
}

function isRunning(child: ChildProcess): boolean {
  return child.pid !== undefined && child.exitCode === null && child.signalCode === null;
}

/**
 * Returns whether the server answers a get. A linearizable one needs a leader and an up-to-date
 * state.
 */
function answersGet(access: ServerAccess, serializable: boolean): Promise<boolean> {
  const maker = requestMaker({ type: 'get', keyCount: 1, serializable });
  return new Promise((resolve) => {
    let connection: Connection | undefined;
    const settle = (isAnswered: boolean): void => {
      clearTimeout(timer);
      connection?.close();
      resolve(isAnswered);
    };
    const timer = setTimeout(() => settle(false), ATTEMPT_TIMEOUT_MILLIS);
    const listener = {
      data: () => undefined,
      end: (_streamId: number, failure: string | undefined) => settle(failure === undefined),
      broken: () => settle(false),
    };
    Connection.open(access, listener).then(
      (open) => {
        connection = open;
        open.call(encodeRequestHeaders(maker.method, access), maker.make(0), true);
        open.flush();
      },
      // The server does not listen yet. The caller retries until its own timeout.
      () => settle(false),
    );
  });
}

/**
 * Finds free ports of the loopback interface. Each port stays bound until the last one is found, so
 * that no port is returned twice.
 */
async function freePorts(count: number): Promise<number[]> {
  const servers = Array.from({ length: count }, () => createServer());
  const ports = await Promise.all(
    servers.map(
      (server) =>
        new Promise<number>((resolve, reject) => {
          server.once('error', reject);
          server.listen(0, '127.0.0.1', () => {
            const address = server.address();
            if (address === null || typeof address === 'string') reject(new Error('no port'));
            else resolve(address.port);
          });
        }),
    ),
  );
  await Promise.all(servers.map((server) => new Promise((resolve) => server.close(resolve))));
  return ports;
}
