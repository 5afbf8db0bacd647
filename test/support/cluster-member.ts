import { type ChildProcess, spawn } from 'node:child_process';
import { Client } from '../../src/client/client.js';
import type { StatusResponse } from '../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { binaryPath } from './binary.js';
import { MAIN_RELEASE, type RealRelease } from './real-programs.js';
import { GaveUp, until } from './until.js';

/** Timeout of a request that a test sends to one member, ms. */
export const QUESTION_MILLIS = 2000;
/** Number of log lines per member that an error message includes. */
const SHOWN_LINES = 40;

export type MemberKind = 'ours' | 'real';

/** Before 3.5, the zap logger had to be requested by a flag. */
const realProgram = ({ etcd, minor }: RealRelease): string[] =>
  minor < 5 ? [etcd, '--logger=zap'] : [etcd];

/** A member in its own process, which can be killed and started again. */
export class ClusterMember {
  readonly name: string;
  readonly kind: MemberKind;
  readonly dataDir: string;
  /** `127.0.0.1:<port>` for clients. */
  readonly endpoint: string;
  /** The URL that peers use. */
  readonly peerUrl: string;
  /** The release that a real member runs at its next start. */
  release: RealRelease;
  /** The script that a member of ours runs at its next start. */
  script = binaryPath('etcd');
  readonly #flags: readonly string[];
  readonly #environment: Readonly<Record<string, string>>;
  #child: ChildProcess | undefined;
  #exit: Promise<number | NodeJS.Signals> = Promise.resolve(0);
  #client: Client | undefined;
  #id: bigint | undefined;
  /** The output of all processes of this member. */
  log = '';

  constructor(
    own: Pick<ClusterMember, 'name' | 'kind' | 'dataDir' | 'endpoint' | 'peerUrl'>,
    flags: readonly string[],
    environment: Readonly<Record<string, string>> = {},
    release: RealRelease = MAIN_RELEASE,
  ) {
    this.release = release;
    this.name = own.name;
    this.kind = own.kind;
    this.dataDir = own.dataDir;
    this.endpoint = own.endpoint;
    this.peerUrl = own.peerUrl;
    this.#flags = flags;
    this.#environment = { PATH: process.env.PATH ?? '', ...environment };
  }

  get isRunning(): boolean {
    return this.#child?.exitCode === null && this.#child.signalCode === null;
  }

  /** Resolves with the exit code or signal once the process has ended. */
  get exit(): Promise<number | NodeJS.Signals> {
    return this.#exit;
  }

  /** A client that is connected only to this member. */
  get client(): Client {
    this.#client ??= new Client({ endpoints: [this.endpoint] });
    return this.#client;
  }

  /** The member id; known after the first {@link status}. */
  get id(): bigint {
    if (this.#id === undefined) throw new Error(`the id of ${this.name} is not known yet`);
    return this.#id;
  }

  /** Starts the process without waiting for it to be ready. */
  start(flags: readonly string[] = [], environment: Readonly<Record<string, string>> = {}): void {
    if (this.isRunning) throw new Error(`${this.name} runs`);
    const [program, ...leading] =
      this.kind === 'real' ? realProgram(this.release) : [process.execPath, this.script];
    const child = spawn(program ?? '', [...leading, ...this.#flags, ...flags], {
      stdio: ['ignore', 'pipe', 'pipe'],
      env: { ...this.#environment, ...environment },
    });
    const hear = (chunk: Buffer): void => {
      this.log += chunk.toString();
    };
    child.stdout.on('data', hear);
    child.stderr.on('data', hear);
    this.#exit = new Promise((resolve, reject) => {
      child.once('error', reject);
      child.once('close', (code, signal) => resolve(code ?? signal ?? -1));
    });
    this.#child = child;
  }

  /** Ends the process if it is running. The data directory is kept. */
  async end(signal: NodeJS.Signals = 'SIGKILL'): Promise<number | NodeJS.Signals> {
    if (this.isRunning) this.#child?.kill(signal);
    return this.#exit;
  }

  async status(): Promise<StatusResponse> {
    const { client } = this;
    const status = await client.maintenance.status({
      deadlineMillis: client.deadlineIn(QUESTION_MILLIS),
    });
    this.#id = status.header?.memberId;
    return status;
  }

  /** Waits until the member serves linearizable reads. */
  untilServing(): Promise<void> {
    return this.until('serves', async () => {
      const { client } = this;
      const bounds = { deadlineMillis: client.deadlineIn(QUESTION_MILLIS) };
      await client.kv.range({ key: Buffer.from('none') }, bounds);
      await this.status();
      return true;
    });
  }

  /** Waits until a condition holds. If the condition rejects, it is checked again. */
  async until(what: string, holds: () => Promise<boolean> | boolean): Promise<void> {
    const title = `${this.name} (${this.kind}) ${what}`;
    const attempt = async (): Promise<boolean> => {
      if (!this.isRunning) throw new GaveUp(`${title}: it ended with ${await this.#exit}`);
      return holds();
    };
    await until(title, attempt).catch((error: Error) => {
      throw new Error(`${error.message}\n${this.lastLines()}`);
    });
  }

  lastLines(): string {
    const lines = this.log.trimEnd().split('\n').slice(-SHOWN_LINES);
    return [`--- log of ${this.name} (${this.kind})`, ...lines].join('\n');
  }

  async close(): Promise<void> {
    this.#client?.close();
    await this.end();
  }
}
