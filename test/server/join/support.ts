import { onTestFinished } from 'vitest';
import type { LogFields, Logger } from '../../../src/base/logger.js';
import { Client, type ClientOptions } from '../../../src/client/client.js';
import { memoryPlatform, type ServerPlatform } from '../../../src/server/platform.js';
import type { EtcdServer } from '../../../src/server/server.js';
import { CHEAP_HASHES } from '../../support/patience.js';
import { stablePort } from '../../support/stable-port.js';
import { startMember } from '../../support/start-member.js';
import { until } from '../../support/until.js';

/** A place where a member can run in this process: its addresses and its disk. */
export class Host {
  readonly name: string;
  readonly clientUrl: string;
  readonly peerUrl: string;
  platform: ServerPlatform = memoryPlatform();
  /** The messages and fields that the members on this host have logged. */
  log = '';
  /** The member stops when it logs a message that begins with this text. */
  stopsAt: string | undefined;
  #stopping = new AbortController();
  #starting: Promise<EtcdServer> | undefined;

  private constructor(name: string, clientUrl: string, peerUrl: string) {
    this.name = name;
    this.clientUrl = clientUrl;
    this.peerUrl = peerUrl;
  }

  static async create(name: string, scheme = 'http'): Promise<Host> {
    const url = async () => `${scheme}://127.0.0.1:${await stablePort()}`;
    const host = new Host(name, await url(), await url());
    onTestFinished(() => host.stop());
    return host;
  }

  /** Resolves when the member serves clients. */
  start(...flags: string[]): Promise<EtcdServer> {
    this.#stopping = new AbortController();
    this.#starting = startMember({
      dataDirectory: '/data',
      platform: this.platform,
      logger: this.#logger(),
      signal: this.#stopping.signal,
      flags: [
        `--name=${this.name}`,
        `--listen-client-urls=${this.clientUrl}`,
        `--advertise-client-urls=${this.clientUrl}`,
        `--listen-peer-urls=${this.peerUrl}`,
        `--initial-advertise-peer-urls=${this.peerUrl}`,
        // Spares the 5 s that a cluster otherwise waits before it adds a member.
        '--strict-reconfig-check=false',
        CHEAP_HASHES,
        ...flags,
      ],
    });
    // A test may stop a member without waiting for its start.
    this.#starting.catch(() => {});
    return this.#starting;
  }

  /** Starts the member, and waits until `--join` has done its work. */
  async join(...flags: string[]): Promise<EtcdServer> {
    const server = await this.start(...flags);
    await this.untilLogged('joined the cluster');
    await server.joined;
    return server;
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    await (await this.#starting?.catch(() => undefined))?.stop();
  }

  async loseDisk(): Promise<void> {
    await this.stop();
    this.platform = memoryPlatform();
    this.log = '';
  }

  client(options: Partial<ClientOptions> = {}): Client {
    const client = new Client({ endpoints: [this.clientUrl], ...options });
    onTestFinished(() => client.close());
    return client;
  }

  async untilLogged(text: string): Promise<void> {
    await until(`${this.name} logs "${text}"`, () => this.log.includes(text)).catch((error) => {
      throw new Error(`${error}\n${this.log.slice(-4000)}`);
    });
  }

  #logger(): Logger {
    const write = (message: string, fields?: LogFields): void => {
      this.log += `${message} ${Object.values(fields ?? {}).map(String)}\n`;
      if (this.stopsAt !== undefined && message.startsWith(this.stopsAt)) this.#stopping.abort();
    };
    const logger: Logger = {
      debug: () => {},
      info: write,
      warn: write,
      error: write,
      fatal: write,
      named: () => logger,
      at: () => logger,
    };
    return logger;
  }
}

export function initialClusterOf(hosts: readonly Host[]): string {
  return `--initial-cluster=${hosts.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join()}`;
}

export function joinFlag(...hosts: readonly Host[]): string {
  return `--join=${hosts.map(({ clientUrl }) => clientUrl).join()}`;
}

export async function threeHosts(): Promise<[Host, Host, Host]> {
  return [await Host.create('a'), await Host.create('b'), await Host.create('c')];
}

/** Starts the members `a`, `b` and `c` of a new cluster, and writes the key `k`. */
export async function threeMembers(): Promise<[Host, Host, Host]> {
  const hosts = await threeHosts();
  await Promise.all(hosts.map((host) => host.start(initialClusterOf(hosts))));
  await hosts[0].client().put('k', 'v');
  return hosts;
}

/** Returns the sorted names of the members. A learner's name ends with a question mark. */
export async function memberNames(client: Client): Promise<string[]> {
  let names: string[] = [];
  await until('the members are listed', async () => {
    const { members } = await client.cluster.memberList();
    names = members.map(({ name, isLearner }) => (isLearner ? `${name}?` : name)).sort();
    return true;
  });
  return names;
}
