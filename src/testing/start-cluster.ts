import { createServer } from 'node:net';
import { join } from 'node:path';
import type { Logger } from '../base/logger.js';
import {
  type TemporaryDirectory,
  temporaryDirectory,
} from '../base/platform/files/temporary-directory.js';
import { memoryPlatform, nodePlatform } from '../server/platform.js';
import type { ConsoleLogger } from './console-logger.js';
import { clientUrlFlags } from './start-member.js';
import { TestClock } from './test-clock.js';
import { TestNetwork } from './test-network.js';
import { type TestMember, TestServer } from './test-server.js';
import { type StateControl, TestState } from './test-state.js';

const DEFAULT_MEMBERS = 3;
/** The largest cluster size that etcd recommends. */
const MAX_MEMBERS = 7;
/** A failed start is retried, because another program may take a free port before it is bound. */
const MAX_ATTEMPTS = 3;
/** All members are in one process, so the timeouts can be shorter than the defaults. */
const TIMING = ['--heartbeat-interval=50', '--election-timeout=500'];

export interface StartClusterOptions {
  /** Number of members, 3 by default. */
  readonly members?: number | undefined;
  /**
   * Where the data is stored, as in `startEtcd`. The data of a stopped member is kept until the
   * cluster is stopped. With `snapshot`, the storage is always `disk`.
   */
  readonly storage?: 'memory' | 'disk' | undefined;
  /** Path of a file that `snapshot save` wrote. The cluster starts with the data in it. */
  readonly snapshot?: string | undefined;
  /** Additional flags that are passed to every member. */
  readonly flags?: readonly string[] | undefined;
  /** Receives the log lines of all members. */
  readonly logger?: Logger | ConsoleLogger | undefined;
}

/** A running cluster. */
export interface TestCluster extends StateControl {
  readonly members: readonly TestMember[];
  /** The endpoints of all members, for etcd clients. */
  readonly endpoints: readonly string[];
  /** The member that leads the cluster; undefined during an election. */
  readonly leader: TestMember | undefined;
  /** The clock that all members share. */
  readonly clock: Pick<TestClock, 'advance'>;
  /** Cuts the connections between two members, given by their names or positions. */
  partition(one: string | number, other: string | number): void;
  /** Cuts a member's connections to all other members. Clients can still reach the member. */
  isolate(member: string | number): void;
  /** Lets all members connect to each other again. */
  heal(): void;
  /** Stops all members and deletes their data. Further calls do nothing. */
  stop(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

/**
 * Starts a cluster in this process, on free ports of the loopback interface.
 * @throws Error if a flag or the number of members is invalid
 */
export async function startCluster(options: StartClusterOptions = {}): Promise<TestCluster> {
  const { members: count = DEFAULT_MEMBERS } = options;
  if (!Number.isInteger(count) || count < 1 || count > MAX_MEMBERS) {
    throw new RangeError(`a cluster has 1 to ${MAX_MEMBERS} members, not ${count}`);
  }
  for (let attempt = 1; ; attempt++) {
    const ports = await freePorts(2 * count);
    const isOnDisk = options.storage === 'disk' || options.snapshot !== undefined;
    const directory = isOnDisk ? await temporaryDirectory('etcdkit-testing-') : undefined;
    const cluster = new Cluster(options, ports, directory);
    try {
      await cluster.start();
      return cluster;
    } catch (error) {
      await cluster.stop();
      const isTaken = error instanceof Error && 'code' in error && error.code === 'EADDRINUSE';
      if (!isTaken || attempt === MAX_ATTEMPTS) throw error;
    }
  }
}

class Cluster implements TestCluster {
  readonly members: readonly TestServer[];
  readonly clock = new TestClock();
  readonly #peerUrls: ReadonlyMap<string, string>;
  readonly #snapshot: string | undefined;
  readonly #network: TestNetwork;
  readonly #state: TestState;
  readonly #directory: TemporaryDirectory | undefined;

  /**
   * @param ports two ports for each member
   * @param directory undefined if the data is in memory
   */
  constructor(
    options: StartClusterOptions,
    ports: readonly number[],
    directory: TemporaryDirectory | undefined,
  ) {
    const { flags = [] } = options;
    const count = ports.length / 2;
    const names = Array.from({ length: count }, (_, index) => `m${index + 1}`);
    const peerPorts = new Map(names.map((name, index) => [ports[index] ?? 0, name]));
    this.#peerUrls = new Map(
      [...peerPorts].map(([port, name]) => [name, `http://127.0.0.1:${port}`]),
    );
    const initial = [...this.#peerUrls].map(([name, url]) => `${name}=${url}`);
    this.#snapshot = options.snapshot;
    this.#network = new TestNetwork(peerPorts);
    this.#directory = directory;
    this.members = [...this.#peerUrls].map(([name, peerUrl], index) => {
      return new TestServer({
        name,
        dataDirectory: directory && join(directory.path, name),
        platform: {
          ...(directory === undefined ? memoryPlatform() : nodePlatform),
          clock: this.clock,
          connectPeer: this.#network.connectFrom(name),
        },
        logger: options.logger,
        flags: [
          ...TIMING,
          `--name=${name}`,
          ...clientUrlFlags(`127.0.0.1:${ports[count + index]}`, flags),
          `--listen-peer-urls=${peerUrl}`,
          `--initial-advertise-peer-urls=${peerUrl}`,
          `--initial-cluster=${initial.join(',')}`,
          ...flags,
        ],
      });
    });
    this.#state = new TestState(this.members);
  }

  get endpoints(): readonly string[] {
    return this.members.map(({ endpoint }) => endpoint);
  }

  get leader(): TestMember | undefined {
    return this.members.find(({ running }) => running?.member.isLeader);
  }

  async start(): Promise<void> {
    if (this.#snapshot !== undefined) await this.#restore(this.#snapshot);
    await Promise.all(this.members.map((member) => member.start()));
  }

  reset(): Promise<void> {
    return this.#state.reset();
  }

  checkpoint(): Promise<void> {
    return this.#state.checkpoint();
  }

  rollback(): Promise<void> {
    return this.#state.rollback();
  }

  compact(): Promise<void> {
    return this.#state.compact();
  }

  partition(one: string | number, other: string | number): void {
    this.#network.cut(this.#nameOf(one), this.#nameOf(other));
  }

  isolate(member: string | number): void {
    const name = this.#nameOf(member);
    for (const other of this.members) if (other.name !== name) this.#network.cut(name, other.name);
  }

  heal(): void {
    this.#network.heal();
  }

  async stop(): Promise<void> {
    await Promise.all(this.members.map((member) => member.stop()));
    await this.#directory?.remove();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  async #restore(snapshot: string): Promise<void> {
    const { restoreMember } = await import('./restore-snapshot.js');
    for (const { name, dataDirectory = '' } of this.members) {
      await restoreMember(snapshot, { name, dataDirectory, peerUrls: this.#peerUrls });
    }
  }

  #nameOf(member: string | number): string {
    const found = this.members.find(({ name }, index) => name === member || index === member);
    if (found === undefined) throw new Error(`the cluster has no member ${member}`);
    return found.name;
  }
}

/** Returns ports of the loopback interface that are free at the moment. */
async function freePorts(count: number): Promise<readonly number[]> {
  const servers = Array.from({ length: count }, () => createServer());
  try {
    return await Promise.all(
      servers.map(
        (server) =>
          new Promise<number>((resolve, reject) => {
            server.once('error', reject);
            server.listen(0, '127.0.0.1', () => {
              const address = server.address();
              resolve(typeof address === 'object' ? (address?.port ?? 0) : 0);
            });
          }),
      ),
    );
  } finally {
    for (const server of servers) server.close();
  }
}
