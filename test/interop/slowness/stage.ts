import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect, createServer, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { Client } from '../../../src/client/client.js';
import { frameMessage } from '../../../src/protocol/grpc/framing/message-prefix.js';
import { buildChildProgram } from '../../support/child-program.js';
import { type ControlPlane, startControlPlane } from '../../support/control-plane.js';
import { PATIENCE_MILLIS } from '../../support/patience.js';
import { stablePort } from '../../support/stable-port.js';
import type { Machine, Server } from '../outages/machine.js';
import { Site } from '../outages/site.js';
import type { Crowd } from './crowd-child.js';

export interface StagePlan {
  readonly server: Server;
  /** As letters; default: `a`. The member `a` is made the leader. */
  readonly members?: string;
  readonly settings?: Readonly<Record<string, string>>;
  /** How many cores each etcd may use; default: all. With a limit, a load is heavy on any machine. */
  readonly cores?: number;
  /** Whether the members reach each other through links that can be slowed down. */
  readonly hasLinks?: boolean;
  /** Whether the everyday requests go through a real Kubernetes API server. */
  readonly hasApiServer?: boolean;
}

export const CONFIG_MAPS = '/api/v1/namespaces/default/configmaps';
export const ROOT = { user: 'root', password: 'secret' };

const CROWD_PROGRAM = fileURLToPath(new URL('crowd-child.ts', import.meta.url));

/** A cluster with everyday clients, and the faults that can be injected into it. */
export class Stage {
  readonly site: Site;
  readonly #plan: StagePlan;
  readonly #clients = new Map<string, Client>();
  readonly #remedies: (() => unknown)[] = [];
  #plane: ControlPlane | undefined;
  #login: typeof ROOT | undefined;
  #linkMillis = 0;
  #narrowStream: { readonly path: string; readonly bytesPerSecond: number } | undefined;
  #everyday: NodeJS.Timeout | undefined;

  constructor(root: string, plan: StagePlan) {
    this.#plan = plan;
    this.site = new Site(root, {
      server: plan.server,
      style: 'unit',
      members: plan.members ?? 'a',
      prepare: async (machine) => {
        machine.set({ 'heartbeat-interval': '100', 'election-timeout': '3000', ...plan.settings });
        if (plan.cores !== undefined) machine.unitVariables.set('GOMAXPROCS', String(plan.cores));
        if (plan.hasLinks) await this.#putBehindLink(machine);
      },
    });
  }

  async open(): Promise<void> {
    const { site } = this;
    await site.form();
    await site.eventually('a leads', async () => {
      const { header, leader } = await this.client().maintenance.status();
      if (header === undefined || header.memberId === leader) return true;
      const name = (await site.members()).find(({ ID }) => ID === leader)?.name;
      await this.client(name).maintenance.moveLeader(header.memberId);
      return false;
    });
    if (this.#plan.hasApiServer) {
      this.#plane = await startControlPlane({
        etcdUrls: site.endpoints,
        // Lists then reach etcd, as they do by default before Kubernetes 1.31.
        apiserverFlags: ['--watch-cache=false'],
      });
      await this.api.create(CONFIG_MAPS, { metadata: { name: 'everyday' } });
    }
  }

  get api(): ControlPlane['api'] {
    if (this.#plane === undefined) throw new Error('the plan has no API server');
    return this.#plane.api;
  }

  /** The account of the clients, once authentication is on. */
  get login(): typeof ROOT | undefined {
    return this.#login;
  }

  async enableAuthentication(): Promise<void> {
    const { auth } = this.client();
    await auth.userAdd({ name: ROOT.user, password: ROOT.password });
    await auth.roleAdd('root');
    await auth.userGrantRole(ROOT.user, 'root');
    await auth.enable();
    this.#login = ROOT;
    this.#closeClients();
  }

  client(name = 'a'): Client {
    const endpoints = [this.site.endpointOf(this.site.machine(name))];
    const client =
      this.#clients.get(name) ??
      new Client({ endpoints, callTimeoutMillis: PATIENCE_MILLIS, ...this.#login });
    this.#clients.set(name, client);
    return client;
  }

  /** Starts ten small reads and writes per second, at each member in turn. Faults may fail them. */
  startEverydayRequests(): void {
    const { machines } = this.site;
    let turn = 0;
    this.#everyday = setInterval(() => {
      const client = this.client(machines[++turn % machines.length]?.name);
      const object = { metadata: { name: `n${turn}` } };
      void Promise.allSettled(
        this.#plane === undefined
          ? [client.put(`/app/nodes/n${turn % 50}`, 'x'.repeat(100)), client.get('/app/settings')]
          : [this.api.create(CONFIG_MAPS, object), this.api.get(`${CONFIG_MAPS}/everyday`)],
      );
    }, 100);
  }

  stopEverydayRequests(): void {
    clearInterval(this.#everyday);
  }

  async revision(): Promise<number> {
    return (await this.client().maintenance.status()).header?.revision ?? 0;
  }

  /** Writes keys, in transactions of at most 1 MB. */
  async fill(prefix: string, count: number, bytes: number, lease = 0n): Promise<void> {
    const batch = Math.min(128, Math.floor(1e6 / bytes));
    const value = Buffer.alloc(bytes, 'v');
    const options = { value, lease, prevKv: false, ignoreValue: false, ignoreLease: false };
    for (let first = 0; first < count; first += batch) {
      const success = Array.from({ length: Math.min(batch, count - first) }, (_, at) => ({
        request: {
          $case: 'requestPut' as const,
          value: { key: Buffer.from(`${prefix}k${first + at}`), ...options },
        },
      }));
      await this.client().kv.txn({ success });
    }
  }

  /** Repeats some work until {@link heal}. */
  repeat(pauseMillis: number, work: () => Promise<unknown>): void {
    let isOn = true;
    const loop = async (): Promise<void> => {
      while (isOn) await work().then(() => sleep(pauseMillis));
    };
    const ended = Promise.allSettled([loop()]);
    this.onHeal(async () => {
      isOn = false;
      const [result] = await ended;
      if (result.status === 'rejected') throw result.reason;
    });
  }

  /**
   * Lets clients repeat a call to `a` until {@link heal}. They have a process of their own, or they
   * would delay the everyday requests before etcd sees them.
   */
  async startCrowd(crowd: Omit<Crowd, 'endpoint'>, messages: readonly Uint8Array[]): Promise<void> {
    const program = await buildChildProgram(CROWD_PROGRAM);
    this.site.onClose(() => program.remove());
    const plan = JSON.stringify({ endpoint: this.site.endpointOf(this.site.a), ...crowd });
    const child = spawn(process.execPath, [program.path, plan], {
      stdio: ['pipe', 'ignore', 'inherit'],
    });
    const ended = once(child, 'exit');
    child.stdin.end(Buffer.concat(messages.map(frameMessage)));
    this.onHeal(async () => {
      if (!child.kill()) throw new Error(`the clients of ${crowd.method} ended too early`);
      await ended;
    });
  }

  /**
   * Delays each fdatasync. etcd is linked statically, so only a tracer can do that.
   * @param file restricts the delay to this file of a real etcd's data directory
   */
  async delaySyncs(name: string, millis: number, file?: string): Promise<void> {
    const { pid, server, dataDirectory } = this.site.machine(name);
    // etcdkit syncs its WAL by writing to it with O_DSYNC.
    const wal = `${dataDirectory}/member/wal/0000000000000000-0000000000000000.wal`;
    const only = file === undefined ? [] : ['-P', `${dataDirectory}/${file}`];
    const [calls, filter] =
      server === 'ours' ? ['pwrite64,pwritev', ['-P', wal]] : ['fdatasync', only];
    const injection = `inject=${calls}:delay_enter=${millis * 1000}`;
    const argv = [
      '-f',
      '-qq',
      '-e',
      `trace=${calls}`,
      ...filter,
      '-e',
      injection,
      '-p',
      String(pid),
    ];
    const tracer = spawn('strace', argv, { stdio: 'ignore' });
    const ended = once(tracer, 'exit');
    this.onHeal(() => tracer.kill() && ended);
    await this.site.eventually('strace has attached', () =>
      readFileSync(`/proc/${pid}/status`, 'utf8').includes(`TracerPid:\t${tracer.pid}`),
    );
  }

  async pause(name: string, millis: number): Promise<void> {
    this.site.machine(name).signal('SIGSTOP');
    await sleep(millis);
    this.site.machine(name).signal('SIGCONT');
  }

  /** Lets a member run for a tenth of the time, as a low CPU limit does. */
  throttle(name: string): void {
    this.repeat(50, () => this.pause(name, 450));
  }

  /** @param millis the delay in each direction */
  delayLinks(millis: number): void {
    this.#linkMillis = millis;
    this.onHeal(() => {
      this.#linkMillis = 0;
    });
  }

  /** Limits the stream on which a follower gets its entries. Heartbeats have another stream. */
  async narrowLinkTo(name: string, bytesPerSecond: number): Promise<void> {
    const { header } = await this.client(name).maintenance.status();
    this.#narrowStream = { path: `/msgapp/${header?.memberId.toString(16)}`, bytesPerSecond };
    this.onHeal(() => {
      this.#narrowStream = undefined;
    });
  }

  onHeal(remedy: () => unknown): void {
    this.#remedies.push(remedy);
  }

  /** Whether a fault goes on until {@link heal}. */
  get hasFaults(): boolean {
    return this.#remedies.length > 0;
  }

  /** Ends all faults. */
  async heal(): Promise<void> {
    await Promise.all(this.#remedies.splice(0).map((remedy) => remedy()));
  }

  async close(): Promise<void> {
    this.stopEverydayRequests();
    try {
      await this.heal();
    } finally {
      this.#closeClients();
      await this.#plane?.stop();
      await this.site.close();
    }
  }

  #closeClients(): void {
    for (const client of this.#clients.values()) client.close();
    this.#clients.clear();
  }

  async #putBehindLink(machine: Machine): Promise<void> {
    const inner = await stablePort();
    machine.set({ 'listen-peer-urls': `http://127.0.0.1:${inner}` });
    const pass = (from: Socket, to: Socket, transferMillis = (_bytes: number) => 0): void => {
      // The chain keeps the bytes in order when the delay shrinks.
      let sent: Promise<unknown> = Promise.resolve();
      const later = (send: () => unknown): void => {
        sent = Promise.all([sent, this.#linkMillis > 0 && sleep(this.#linkMillis)]).then(send);
      };
      from.setNoDelay().on('error', () => from.destroy());
      from.on('data', (bytes) =>
        later(async () => {
          const millis = transferMillis(bytes.length);
          if (millis > 0) await sleep(millis);
          to.write(bytes);
        }),
      );
      from.on('close', () => later(() => to.end()));
    };
    const link = createServer((near) => {
      const far = connect(inner, '127.0.0.1');
      let request = '';
      near.once('data', (bytes) => {
        request = String(bytes);
      });
      pass(near, far);
      pass(far, near, (bytes) => {
        const narrow = this.#narrowStream;
        return narrow && request.includes(narrow.path) ? (1000 * bytes) / narrow.bytesPerSecond : 0;
      });
    });
    await once(link.listen(machine.ports.peer, '127.0.0.1'), 'listening');
    this.site.onClose(() => link.close());
  }
}
