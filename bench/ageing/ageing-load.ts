import { setTimeout as sleep } from 'node:timers/promises';
import { errorMessage } from '../../src/base/errors.js';
import type { Random } from '../../src/base/platform/random/random.js';
import type { Client, ClientOptions } from '../../src/client/client.js';
import { PATIENCE_MILLIS } from '../../test/support/patience.js';
import { seededRandom } from '../../test/support/seeded-random.js';
import { until } from '../../test/support/until.js';
import type { Role } from './aged-process.js';
import { CHORES } from './chores.js';
import { HANDSHAKES } from './handshakes.js';
import { ROOT_LOGIN, type Site, TOKEN_SECONDS } from './site.js';
import { CALLS, type Visits } from './visits.js';

/** What an open page asks for, besides the overview. */
const PAGE_PATHS = ['activity', 'changes', 'actions'];
/** What a page asks for less often. */
const SLOW_PAGE_PATHS = ['level', 'space', 'health'];
const SERVERS = ['member', 'grpc-proxy', 'serve --follow'] as const;
export const TURN_CYCLES = 9;

/** How often something was tried. Faults make some attempts fail, as they would in a real year. */
export interface Tally {
  succeeded: number;
  failed: number;
  lastFailure?: string;
}

/** The clients and the operator of a site. */
export class AgeingLoad {
  readonly tallies = new Map<string, Tally>();
  /** The connections of the visits. Those between the programs of the site come on top. */
  connections = 0;
  readonly #site: Site;
  readonly #patienceMillis: number;
  readonly #random: Random;
  readonly #operators: readonly Client[];
  readonly #residents = new Map<string, Client>();
  #cycles = 0;
  #rounds = 0;

  /** @param patienceMillis after this long, a call or a watch is given up */
  constructor(site: Site, seed: number, patienceMillis: number) {
    this.#patienceMillis = patienceMillis;
    this.#site = site;
    this.#random = seededRandom(seed);
    this.#operators = site
      .endpoints('member')
      .map((endpoint) => site.client(endpoint, { callTimeoutMillis: patienceMillis }));
  }

  /**
   * Makes each handshake `repeats` times with each server, and the calls with a member, the proxy or the standby.
   * Taking turns gives each process the same load in any {@link TURN_CYCLES} cycles.
   */
  async cycle(repeats: number): Promise<void> {
    const cycle = this.#cycles++;
    const work = [this.#browse(['overview', inTurn(PAGE_PATHS, cycle)])];
    const add = (role: Role, endpoint: string, visits: Visits): void => {
      for (const [name, visit] of Object.entries(visits)) {
        const key = `/visits/${cycle}/${work.length}`;
        work.push(this.#count(`${role}: ${name}`, () => this.#visit(visit, endpoint, key, cycle)));
      }
    };
    for (const role of SERVERS) {
      const endpoints = this.#site.endpoints(role);
      for (const endpoint of endpoints) {
        for (let repeat = 0; repeat < repeats; repeat++) add(role, endpoint, HANDSHAKES);
      }
      if (role !== inTurn(SERVERS, cycle) || endpoints.length === 0) continue;
      add(role, inTurn(endpoints, Math.floor(cycle / SERVERS.length)), CALLS);
    }
    await Promise.all(work);
  }

  /** Does each chore once. */
  async chores(): Promise<void> {
    const round = this.#rounds++;
    const members = this.#operators;
    const member = inTurn(members, round);
    await this.#browse(SLOW_PAGE_PATHS);
    for (const [name, chore] of Object.entries(CHORES)) {
      const parts = { site: this.#site, members, member, random: this.#random, round };
      await this.#count(name, () => chore(parts));
    }
  }

  /** Waits until the leases and tokens of the visits have expired, and compacts their keys away. */
  async settle(): Promise<void> {
    const tokens = sleep(1000 * TOKEN_SECONDS);
    using client = this.#site.client(this.#site.endpoints('member'), ROOT_LOGIN);
    const operator = this.#operators[0] as Client;
    await until('no lease is left', async () => (await operator.lease.list()).leases.length === 0);
    await tokens;
    // A member forgets expired tokens at the next login.
    const { header } = await client.put('/compacted', '');
    await client.kv.compact({ revision: header?.revision ?? 0, physical: true });
  }

  [Symbol.dispose](): void {
    for (const client of [...this.#operators, ...this.#residents.values()]) client.close();
  }

  async #visit(visit: Visits[string], endpoint: string, key: string, cycle: number): Promise<void> {
    const site = this.#site;
    const identity = site.pki.identity('nameless', cycle);
    const clients: Client[] = [];
    const onConnected = (): void => void this.connections++;
    const open = (password: string = ROOT_LOGIN.password): Client => {
      const options: Partial<ClientOptions> = {
        user: ROOT_LOGIN.user,
        password,
        tls: identity,
        callTimeoutMillis: this.#patienceMillis,
        dialTimeoutMillis: this.#patienceMillis,
        onConnectionChange: ({ state }) => state === 'READY' && onConnected(),
      };
      return site.client(endpoint, options);
    };
    const connect = (password?: string): Client => {
      const client = open(password);
      clients.push(client);
      return client;
    };
    const resident = (): Client => {
      const client = this.#residents.get(endpoint) ?? open();
      this.#residents.set(endpoint, client);
      return client;
    };
    const signal = AbortSignal.timeout(this.#patienceMillis);
    try {
      await visit({ site, endpoint, key, identity, connect, resident, onConnected, signal });
    } finally {
      for (const client of clients) client.close();
    }
  }

  async #browse(paths: readonly string[]): Promise<void> {
    const { page } = this.#site;
    if (page === undefined) return;
    for (const path of paths) {
      await this.#count(`ui: ${path}`, async () => {
        const signal = AbortSignal.timeout(PATIENCE_MILLIS);
        const response = await fetch(`${page}api/${path}`, { signal });
        const body = await response.text();
        if (!response.ok) throw new Error(body);
      });
    }
  }

  async #count(name: string, work: () => Promise<void>): Promise<void> {
    const tally = this.tallies.get(name) ?? { succeeded: 0, failed: 0 };
    this.tallies.set(name, tally);
    try {
      await work();
      tally.succeeded++;
    } catch (error) {
      tally.failed++;
      tally.lastFailure = errorMessage(error);
    }
  }

  /** Returns what has failed more often than not. A run that has any proves nothing about it. */
  mostlyFailed(): string[] {
    return [...this.tallies]
      .filter(([, { succeeded, failed }]) => failed >= succeeded)
      .map(([name, { failed, lastFailure }]) => `${name} failed ${failed} times: ${lastFailure}`);
  }
}

function inTurn<Item>(items: readonly Item[], turn: number): Item {
  return items[turn % items.length] as Item;
}
