import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { CleanupStack } from '../../src/base/cleanup-stack.js';
import { Client, type ClientOptions } from '../../src/client/client.js';
import { type HttpAnswer, type HttpCall, httpRequest } from '../../src/client/http-request.js';
import { CHEAP_HASHES, PATIENCE_MILLIS, PATIENT_FLAGS } from '../../test/support/patience.js';
import { stablePort } from '../../test/support/stable-port.js';
import { type Relay, startRelay } from '../../test/support/tcp-relay.js';
import type { ServerProgram } from '../harness/server-process.js';
import { AgedProcess, type Role } from './aged-process.js';
import { type Holder, Pki } from './pki.js';

export const ROOT_LOGIN = { user: 'root', password: 'secret' } as const;
export const TOKEN_SECONDS = 3;
const MEMBER_NAMES = ['m1', 'm2', 'm3'];
const CONNECT_MILLIS = 2000;
const LOGIN = `${ROOT_LOGIN.user}:${ROOT_LOGIN.password}`;

export interface SitePlan {
  /** Is created. */
  readonly directory: string;
  /** The program of the members and the proxy. */
  readonly etcd: ServerProgram;
  /** Only if that program is ours. The site then also has the roles that etcd lacks. */
  readonly ours: { readonly etcdkit: ServerProgram; readonly probe: string } | undefined;
  /** See {@link Pki}. */
  readonly generations: number;
  /** The entries between two snapshots. A member keeps that many in memory. */
  readonly snapshotCount: number;
}

/**
 * A cluster of three with mutual TLS and authentication, and the programs that run beside it. They
 * reach the members through relays, so that their connections can be cut without a restart, which
 * would hide what has grown.
 */
export class Site {
  readonly plan: SitePlan;
  readonly pki: Pki;
  readonly processes: AgedProcess[] = [];
  readonly clientLinks: Relay[] = [];
  readonly peerLinks: Relay[] = [];
  /** The address of the web UI, if the site has one. */
  page: string | undefined;
  readonly #cleanups = new CleanupStack();

  constructor(plan: SitePlan) {
    this.plan = plan;
    mkdirSync(plan.directory);
    this.pki = new Pki(plan.directory, plan.generations);
  }

  async start(): Promise<void> {
    // The bench exits on a signal, and then removes the directory.
    const killAll = (): void => {
      for (const each of this.processes) void each.kill();
    };
    process.prependListener('exit', killAll);
    this.#cleanups.add(() => process.off('exit', killAll));
    await this.#startMembers();
    await this.#untilServing();
    await this.#enableAuth();
    const endpoints = this.clientLinks.map(({ endpoint }) => `https://${endpoint}`).join();
    await this.#startProxy(endpoints);
    if (this.plan.ours !== undefined) await this.#startFollowers(this.plan.ours.etcdkit, endpoints);
    await this.#untilServing();
  }

  stop(): Promise<void> {
    return this.#cleanups.unwind();
  }

  /** Returns the endpoints of one role, or of all. */
  endpoints(role?: Role): string[] {
    return this.processes.flatMap(({ plan }) =>
      role === undefined || role === plan.role ? (plan.endpoint ?? []) : [],
    );
  }

  /** Returns a client that is root by its certificate, unless `options` say otherwise. */
  client(endpoints: ClientOptions['endpoints'], options: Partial<ClientOptions> = {}): Client {
    const tls = this.pki.identity('root');
    const patience = { callTimeoutMillis: PATIENCE_MILLIS, dialTimeoutMillis: PATIENCE_MILLIS };
    return new Client({ endpoints, environment: {}, tls, ...patience, ...options });
  }

  http(endpoint: string, call: HttpCall, holder: Holder = 'root'): Promise<HttpAnswer> {
    const server = { endpoint, tls: this.pki.identity(holder), environment: {} };
    return httpRequest(server, call, AbortSignal.timeout(PATIENCE_MILLIS));
  }

  async #startMembers(): Promise<void> {
    const members = [];
    for (const name of MEMBER_NAMES) {
      const [endpoint, peer] = [await freeEndpoint(), await freeEndpoint()];
      const clientUrl = await this.#link(endpoint, this.clientLinks);
      const peerUrl = await this.#link(peer, this.peerLinks);
      members.push({ name, endpoint, peer, clientUrl, peerUrl });
    }
    for (const { name, endpoint, peer, clientUrl, peerUrl } of members) {
      this.#run('member', this.plan.etcd, endpoint, [
        ...this.#serverFlags(name, endpoint, peer),
        `--advertise-client-urls=${clientUrl}`,
        `--initial-advertise-peer-urls=${peerUrl}`,
        `--initial-cluster=${members.map((each) => `${each.name}=${each.peerUrl}`).join()}`,
      ]);
    }
  }

  async #enableAuth(): Promise<void> {
    using client = this.client(this.endpoints('member').slice(0, 1));
    const { user, password } = ROOT_LOGIN;
    await client.auth.userAdd({ name: user, password });
    await client.auth.userGrantRole(user, 'root');
    await client.auth.enable();
  }

  async #startProxy(endpoints: string): Promise<void> {
    const endpoint = await freeEndpoint();
    this.#run('grpc-proxy', this.plan.etcd, endpoint, [
      'grpc-proxy',
      'start',
      `--endpoints=${endpoints}`,
      `--listen-addr=${endpoint}`,
      `--advertise-client-url=${endpoint}`,
      '--enable-pprof',
      ...this.#listenerFlags(''),
      ...this.#clientFlags('', 'nameless'),
    ]);
  }

  async #startFollowers(etcdkit: ServerProgram, endpoints: string): Promise<void> {
    const [endpoint, peer] = [await freeEndpoint(), await freeEndpoint()];
    this.#run('serve --follow', etcdkit, endpoint, [
      'serve',
      ...this.#serverFlags('standby', endpoint, peer),
      `--advertise-client-urls=https://${endpoint}`,
      `--initial-advertise-peer-urls=https://${peer}`,
      `--follow=${endpoints}`,
      `--follow-user=${LOGIN}`,
      ...this.#clientFlags('follow-', 'nameless'),
    ]);
    const access = [`--endpoints=${endpoints}`, ...PATIENT_FLAGS, ...this.#clientFlags('', 'root')];
    const backup = this.#run('backup follow', etcdkit, undefined, [
      ...['backup', 'follow', '--to=store', '--interval=1s', '--keep-last=2'],
      ...['--metrics-file=metrics.prom', ...access],
    ]);
    const ui = this.#run('ui', etcdkit, undefined, ['ui', `--user=${LOGIN}`, ...access]);
    await backup.until('follows', () => backup.log().includes('Storing all changes'));
    await ui.until('prints its address', () => {
      this.page = /^(http:\S+)\n/m.exec(ui.log())?.[1];
      return this.page !== undefined;
    });
  }

  async #untilServing(): Promise<void> {
    for (const each of this.processes) {
      if (each.plan.endpoint === undefined) continue;
      const { endpoint } = each.plan;
      await each.until('serves', async () => {
        // A new client does not wait out the pause after the last attempt.
        using client = this.client(endpoint, { connectWaitMillis: CONNECT_MILLIS });
        return (await client.cluster.memberList()).members.length > 0;
      });
    }
  }

  #serverFlags(name: string, endpoint: string, peer: string): string[] {
    return [
      `--name=${name}`,
      '--data-dir=data',
      `--listen-client-urls=https://${endpoint}`,
      `--listen-peer-urls=https://${peer}`,
      ...this.#listenerFlags(''),
      ...this.#listenerFlags('peer-'),
      '--client-cert-auth',
      '--peer-client-cert-auth',
      '--enable-pprof',
      // A busy machine must not depose leaders.
      '--heartbeat-interval=500',
      '--election-timeout=5000',
      CHEAP_HASHES,
      `--auth-token-ttl=${TOKEN_SECONDS}`,
      `--snapshot-count=${this.plan.snapshotCount}`,
      `--snapshot-catchup-entries=${this.plan.snapshotCount}`,
    ];
  }

  #listenerFlags(prefix: string): string[] {
    return [
      `--${prefix}cert-file=${this.pki.file('server', 'cert')}`,
      `--${prefix}key-file=${this.pki.file('server', 'key')}`,
      `--${prefix}trusted-ca-file=${this.pki.caFile}`,
    ];
  }

  #clientFlags(prefix: string, holder: Holder): string[] {
    return [
      `--${prefix}cert=${this.pki.file(holder, 'cert')}`,
      `--${prefix}key=${this.pki.file(holder, 'key')}`,
      `--${prefix}cacert=${this.pki.caFile}`,
    ];
  }

  /** Returns the URL of a new relay to `target`. */
  async #link(target: string, links: Relay[]): Promise<string> {
    const relay = await startRelay(target);
    this.#cleanups.add(() => relay.close());
    links.push(relay);
    return `https://${relay.endpoint}`;
  }

  #run(
    role: Role,
    { command, args }: ServerProgram,
    endpoint: string | undefined,
    flags: readonly string[],
  ): AgedProcess {
    const started = new AgedProcess({
      role,
      directory: join(this.plan.directory, `process-${this.processes.length}`),
      program: { command, args: [...args, ...flags] },
      probe: this.plan.ours?.probe,
      endpoint,
    });
    this.#cleanups.add(() => started.kill());
    this.processes.push(started);
    return started;
  }
}

async function freeEndpoint(): Promise<string> {
  return `127.0.0.1:${await stablePort()}`;
}
