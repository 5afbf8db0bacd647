import { fileURLToPath } from 'node:url';
import { expect, onTestFinished } from 'vitest';
import { buildChildProgram } from '../support/child-program.js';
import { addressOf } from '../support/nodes/kubeadm-node.js';
import type { Service } from '../support/nodes/machine.js';
import type { Supervisor } from '../support/nodes/supervisor.js';
import { INDEXES } from './recovery-clusters.js';
import type { Reader } from './recovery-guide.js';

const WRITER = fileURLToPath(new URL('../support/nodes/writer.ts', import.meta.url));
const ENDPOINTS = INDEXES.map((at) => `https://${addressOf(at)}:2379`);
const PREFIX = '/load/';
const SOME_WRITES = 20;

/** Writes through all members without end, and judges the cluster with the real etcdctl. */
export class RecoveryLoad {
  readonly #reader: Reader;
  readonly #host: Supervisor;
  readonly #writer: Service;

  private constructor(reader: Reader, host: Supervisor, program: string) {
    this.#reader = reader;
    this.#host = host;
    const command = `exec node '${program}' ${PREFIX} ${ENDPOINTS.join(' ')}`;
    this.#writer = host.machine.start(reader.script(host, command));
  }

  static async start(reader: Reader, host: Supervisor): Promise<RecoveryLoad> {
    const program = await buildChildProgram(WRITER);
    onTestFinished(() => program.remove());
    const load = new RecoveryLoad(reader, host, program.path);
    await load.untilMoreWrites();
    return load;
  }

  get acknowledged(): string[] {
    return this.#writer.log().match(/(?<=^acknowledged )\S+(?=\n)/gm) ?? [];
  }

  untilMoreWrites(): Promise<void> {
    const wanted = this.acknowledged.length + SOME_WRITES;
    return this.#writer.until('writes are acknowledged', () => this.acknowledged.length >= wanted);
  }

  async stop(): Promise<void> {
    await this.#writer.stop();
  }

  /** Checks that all three members are voters, and that each serves every acknowledged write. */
  async expectRecovered(): Promise<void> {
    for (const endpoint of ENDPOINTS) {
      expect(await this.#missingAt(endpoint), endpoint).toEqual([]);
      const members = await this.#etcdctl(endpoint, 'member list');
      expect(members).toMatch(/^(\w+, started, cp\d, .*, false\n?){3}$/);
    }
    await this.#etcdctl(ENDPOINTS.join(), 'endpoint health');
  }

  /** Returns the acknowledged writes that a member lacks. */
  async #missingAt(endpoint: string): Promise<string[]> {
    const { acknowledged } = this;
    const values = await this.#etcdctl(endpoint, `get ${PREFIX} --prefix --print-value-only`);
    const found = new Set(values.split('\n'));
    return acknowledged.filter((key) => !found.has(key));
  }

  #etcdctl(endpoints: string, words: string): Promise<string> {
    return this.#reader.run(this.#host, `ETCDCTL_ENDPOINTS=${endpoints} etcdctl ${words}`);
  }
}
