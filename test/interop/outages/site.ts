import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Client } from '../../../src/client/client.js';
import type { Member } from '../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { type LeafOptions, TestAuthority } from '../../support/certificates.js';
import { until } from '../../support/until.js';
import { Machine, type Server, type Style } from './machine.js';

/** Long enough that a busy machine causes no elections. */
const TIMING = { 'heartbeat-interval': '250', 'election-timeout': '2500' };
const CALL_MILLIS = 5000;
const POLL_MILLIS = 250;
const PATIENCE_MILLIS = 75_000;
const YEAR_MILLIS = 365 * 24 * 3_600_000;

export interface SitePlan {
  readonly server: Server;
  readonly style: Style;
  /** The members at the start, as letters; default: `abc`. */
  readonly members?: string;
  /** Which connections have mutual TLS. */
  readonly tls?: 'peers' | 'all';
  /** Changes a machine before its first start. */
  readonly prepare?: (machine: Machine, site: Site) => unknown;
}

/** The machines of one cluster, and what its clients were told. */
export class Site {
  readonly root: string;
  readonly machines: Machine[] = [];
  readonly authority: TestAuthority;
  readonly #plan: SitePlan;
  readonly #keys = new Map<string, string>();
  readonly #cleanups: (() => unknown)[] = [];
  #intruder: ChildProcess | undefined;

  constructor(root: string, plan: SitePlan) {
    this.root = root;
    this.#plan = plan;
    this.authority = new TestAuthority(root, 'etcd-ca', undefined, YEAR_MILLIS);
    this.authority.issue('admin', { commonName: 'admin', endsInMillis: YEAR_MILLIS });
  }

  get a(): Machine {
    return this.machine('a');
  }

  get b(): Machine {
    return this.machine('b');
  }

  get c(): Machine {
    return this.machine('c');
  }

  machine(name: string): Machine {
    const machine = this.machines.find((each) => each.name === name);
    if (machine === undefined) throw new Error(`there is no machine ${name}`);
    return machine;
  }

  get endpoints(): string[] {
    return this.machines.map((machine) => this.endpointOf(machine));
  }

  endpointOf({ ports }: Machine): string {
    return `${this.#plan.tls === 'all' ? 'https' : 'http'}://127.0.0.1:${ports.client}`;
  }

  /** Starts the members, and writes some keys. */
  async form(): Promise<void> {
    for (const name of this.#plan.members ?? 'abc') await this.newMachine(name);
    for (const machine of this.machines) {
      machine.set({ 'initial-cluster': initialCluster(this.machines) });
      machine.start();
    }
    await this.write(10);
    await this.untilAllServe();
  }

  async newMachine(name: string): Promise<Machine> {
    const { server, style, tls } = this.#plan;
    const machine = await Machine.create(this.root, { name, server, style });
    const peerUrl = `${tls ? 'https' : 'http'}://127.0.0.1:${machine.ports.peer}`;
    machine.set({
      name,
      'data-dir': style === 'pod' ? machine.mountPath : machine.hostPath,
      'listen-client-urls': this.endpointOf(machine),
      'advertise-client-urls': this.endpointOf(machine),
      'listen-peer-urls': peerUrl,
      'initial-advertise-peer-urls': peerUrl,
      ...TIMING,
    });
    if (tls !== undefined) this.secure(machine, 'peer-');
    if (tls === 'all') this.secure(machine, '');
    this.machines.push(machine);
    await this.#plan.prepare?.(machine, this);
    return machine;
  }

  /** Gives a machine the files and settings for mutual TLS with peers, or with clients. */
  secure(machine: Machine, prefix: 'peer-' | ''): void {
    copyFileSync(this.authority.caFile, machine.path('pki/ca.crt'));
    this.certify(machine);
    machine.set({
      [`${prefix}cert-file`]: machine.path('pki/member.crt'),
      [`${prefix}key-file`]: machine.path('pki/member.key'),
      [`${prefix}trusted-ca-file`]: machine.path('pki/ca.crt'),
      [`${prefix}client-cert-auth`]: 'true',
    });
  }

  /** Replaces a machine's certificate and key. */
  certify(machine: Machine, options: LeafOptions = {}, authority = this.authority): void {
    const usual = { commonName: machine.name, names: ['127.0.0.1'], endsInMillis: YEAR_MILLIS };
    const { certFile, keyFile } = authority.issue('issued', { ...usual, ...options });
    copyFileSync(certFile, machine.path('pki/member.crt'));
    copyFileSync(keyFile, machine.path('pki/member.key'));
  }

  /** Announces a new member to the cluster, and returns its machine with the right settings. */
  async add(name: string, isLearner = false): Promise<Machine> {
    const machine = await this.newMachine(name);
    await this.announce(machine.get('initial-advertise-peer-urls'), isLearner);
    machine.set({
      'initial-cluster': initialCluster(this.machines),
      'initial-cluster-state': 'existing',
    });
    return machine;
  }

  /** `member add`, which etcd refuses until the members have been connected for a while. */
  async announce(peerUrl: string, isLearner = false): Promise<void> {
    await this.eventually(`${peerUrl} is added`, async () => {
      if ((await this.members()).some(({ peerURLs }) => peerURLs.includes(peerUrl))) return true;
      await this.ask(this.a, ({ cluster }) =>
        cluster.memberAdd({ peerURLs: [peerUrl], isLearner }),
      );
      return true;
    });
  }

  async members(): Promise<readonly Member[]> {
    return (await this.ask(this.a, ({ cluster }) => cluster.memberList(false))).members;
  }

  /** Writes new keys through the first member. */
  async write(count: number): Promise<void> {
    for (let written = 0; written < count; written++) {
      const [key, value] = [`/k/${this.#keys.size}`, `value-${this.#keys.size}-`];
      const request = { key: Buffer.from(key), value: Buffer.from(value) };
      await this.eventually(`${key} is written`, () =>
        this.ask(this.a, ({ kv }) => kv.put(request).then(() => true)),
      );
      this.#keys.set(key, value);
    }
  }

  /** Waits until the machines are the voters of one cluster, and each serves all keys and a write. */
  async untilAllServe(): Promise<void> {
    const names = this.machines.map(({ name }) => name).join();
    for (const machine of this.machines) {
      await this.eventually(`${machine.name} serves all keys`, () =>
        this.ask(machine, async ({ kv, cluster }) => {
          await kv.put({ key: Buffer.from('/probe'), value: Buffer.from(machine.name) });
          const { kvs } = await kv.range({ key: Buffer.from('/k/'), rangeEnd: Buffer.from('/k0') });
          const sound = kvs.filter(({ key, value }) => this.#keys.get(`${key}`) === `${value}`);
          if (sound.length < this.#keys.size) throw new Error(`it has ${sound.length} right keys`);
          const { members } = await cluster.memberList(false);
          const listed = members.map(({ name, isLearner }) => (isLearner ? `${name}?` : name));
          if (listed.sort().join() !== names) throw new Error(`its members are ${listed}`);
          return true;
        }),
      );
    }
  }

  /** Waits until a member has logged something since its last start. */
  async untilLogged(machine: Machine, text: RegExp): Promise<void> {
    await this.eventually(`${machine.name} logs ${text}`, () => text.test(machine.log));
  }

  /** Starts a member, and waits until it has ended with a message. */
  async failsToStart(machine: Machine, text: RegExp): Promise<void> {
    await machine.restart();
    await this.untilLogged(machine, text);
    await this.eventually(`${machine.name} has ended`, () => !machine.isRunning);
  }

  /** Lets another program listen on a port. */
  async occupy(port: number): Promise<void> {
    const script = `require('http').createServer((_, answer) => answer.end('It works')).listen(${port}, '127.0.0.1', console.log)`;
    const intruder = spawn(process.execPath, ['-e', script]);
    this.#intruder = intruder;
    await once(intruder.stdout, 'data');
  }

  get intruderPid(): number | undefined {
    return this.#intruder?.pid;
  }

  async vacate(): Promise<void> {
    const intruder = this.#intruder;
    this.#intruder = undefined;
    if (intruder?.kill()) await once(intruder, 'exit');
  }

  /** Calls a member over a new connection. */
  async ask<T>(machine: Machine, work: (client: Client) => Promise<T>): Promise<T> {
    const read = (file: string) => readFileSync(join(this.root, file));
    const client = new Client({
      endpoints: [this.endpointOf(machine)],
      callTimeoutMillis: CALL_MILLIS,
      ...(this.#plan.tls === 'all' && {
        tls: { ca: read('etcd-ca.pem'), cert: read('admin.pem'), key: read('admin-key.pem') },
      }),
    });
    return work(client).finally(() => client.close());
  }

  /** Waits until a condition holds. The error has the last lines of all logs. */
  async eventually(what: string, holds: () => Promise<boolean> | boolean): Promise<void> {
    let attempts = 0;
    const attempt = async () => {
      if (attempts++ > 0) await sleep(POLL_MILLIS);
      return holds();
    };
    await until(what, attempt, PATIENCE_MILLIS).catch((error: Error) => {
      const logs = this.machines.map(({ name, log }) => `--- ${name}: ...${log.slice(-1000)}`);
      throw new Error([error.message, ...logs].join('\n'));
    });
  }

  onClose(cleanup: () => unknown): void {
    this.#cleanups.push(cleanup);
  }

  async close(): Promise<void> {
    await this.vacate();
    await Promise.all(this.machines.map((machine) => machine.stop('SIGKILL')));
    for (const cleanup of this.#cleanups) await cleanup();
  }
}

export function initialCluster(machines: readonly Machine[]): string {
  return machines.map((each) => `${each.name}=${each.get('initial-advertise-peer-urls')}`).join();
}
