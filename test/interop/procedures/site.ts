import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { execa } from 'execa';
import { expect, onTestFinished } from 'vitest';
import { binaryPath } from '../../support/binary.js';
import { QUESTION_MILLIS } from '../../support/cluster-member.js';
import { type ClusterMember, ClusterProcesses } from '../../support/cluster-processes.js';
import { PATIENT_DIAL } from '../../support/patience.js';
import { MAIN_RELEASE, REAL_ENVIRONMENT, type RealRelease } from '../../support/real-programs.js';
import { tempDir } from '../../support/temp-dir.js';

/** The program that restores a snapshot. */
export type RestoreTool = RealRelease | 'ours';

/** The machines of a cluster, and what an operator does on them. */
export class Site {
  readonly cluster: ClusterProcesses;
  readonly #snapshot: string;
  /** The flags of the members that a service manager keeps running. */
  readonly #supervised = new Map<ClusterMember, readonly string[]>();

  private constructor(cluster: ClusterProcesses, directory: string) {
    this.cluster = cluster;
    this.#snapshot = join(directory, 'snapshot.db');
  }

  /** @param kinds see `ClusterPlan.kinds` */
  static async plan(kinds: string): Promise<Site> {
    const directory = await tempDir();
    // The check only makes a change of the members wait for five seconds.
    const flags = ['--strict-reconfig-check=false'];
    // Alone, etcdkit would raise the cluster version beyond that of an older etcd, which joins later.
    const { minor } = MAIN_RELEASE;
    const environment = minor < 7 ? { ETCD_MAX_CLUSTER_VERSION: `3.${minor}` } : {};
    const cluster = await ClusterProcesses.plan(directory, { kinds, flags, environment });
    onTestFinished(() => cluster.stop());
    return new Site(cluster, directory);
  }

  /** Starts members with the flags of their first start. A later flag replaces an earlier one. */
  start(members: readonly ClusterMember[], ...flags: string[]): void {
    for (const member of members) {
      const all = [`--initial-cluster=${this.cluster.initialCluster}`, ...flags];
      this.#supervised.set(member, all);
      member.start(all);
    }
  }

  async stop(members: readonly ClusterMember[]): Promise<void> {
    for (const member of members) this.#supervised.delete(member);
    await Promise.all(members.map((member) => member.end()));
  }

  /** Stops members and removes their data directories. */
  async empty(members: readonly ClusterMember[]): Promise<void> {
    await this.stop(members);
    for (const { dataDir } of members) await rm(dataDir, { recursive: true, force: true });
  }

  /** Takes members off the list from which `--initial-cluster` is made. */
  async retire(members: readonly ClusterMember[]): Promise<void> {
    await this.empty(members);
    for (const member of members) {
      this.cluster.members.splice(this.cluster.members.indexOf(member), 1);
      await member.close();
    }
  }

  /** Adds a member in place of each retired one. */
  async growLike(members: readonly ClusterMember[], through: ClusterMember): Promise<void> {
    for (const { kind, name } of members) await this.cluster.grow(through.client, kind, name);
  }

  async put({ client }: ClusterMember, key: string): Promise<void> {
    await this.until(`${key} is written`, async () => {
      const bounds = { deadlineMillis: client.deadlineIn(QUESTION_MILLIS) };
      await client.kv.put({ key: Buffer.from(key) }, bounds);
      return true;
    });
  }

  async save(member: ClusterMember): Promise<void> {
    const { endpoint } = member;
    // etcd joins no cluster that was restored from a snapshot without a version.
    await this.until(
      'there is a version',
      async () => (await member.status()).storageVersion !== '',
    );
    const flags = [`--endpoints=${endpoint}`, PATIENT_DIAL];
    await execa(MAIN_RELEASE.etcdctl, [...flags, 'snapshot', 'save', this.#snapshot]);
  }

  /** Stops members and replaces their data directories with the saved snapshot. */
  async restore(
    members: readonly ClusterMember[],
    tool: RestoreTool = MAIN_RELEASE,
    ...flags: string[]
  ): Promise<void> {
    await this.empty(members);
    const [program = '', ...leading] =
      tool === 'ours' ? [process.execPath, binaryPath('etcdkit')] : [tool.filesProgram];
    for (const { name, dataDir, peerUrl } of members) {
      const own = [
        `--name=${name}`,
        `--data-dir=${dataDir}`,
        `--initial-cluster=${this.cluster.initialCluster}`,
        `--initial-advertise-peer-urls=${peerUrl}`,
      ];
      const argv = [...leading, 'snapshot', 'restore', this.#snapshot, ...own, ...flags];
      await execa(program, argv, { env: REAL_ENVIRONMENT });
    }
  }

  /** Waits until the members serve linearizable reads, and checks that they have just these keys. */
  async expectKeys(members: readonly ClusterMember[], keys: readonly string[]): Promise<void> {
    for (const { name, client } of members) {
      let found: string[] = [];
      await this.until(`${name} serves`, async () => {
        const bounds = { deadlineMillis: client.deadlineIn(QUESTION_MILLIS) };
        const { kvs } = await client.kv.range(
          { key: Buffer.of(0), rangeEnd: Buffer.of(0) },
          bounds,
        );
        found = kvs.map(({ key }) => String(key));
        return true;
      });
      expect(found, name).toEqual(keys.toSorted());
    }
  }

  /** Waits until a member logs a remedy that matches, and returns the match. */
  async remedyOf(member: ClusterMember, pattern: RegExp): Promise<RegExpExecArray> {
    const find = () =>
      [...member.log.matchAll(/"remedy":("(?:[^"\\]|\\.)*")/g)]
        .map(([, text = '']) => pattern.exec(JSON.parse(text)))
        .find((match) => match !== null);
    await this.until(`${member.name} logs ${pattern}`, async () => find() !== undefined);
    return find() as RegExpExecArray;
  }

  /** Waits for a condition, and meanwhile starts the members again that have exited. */
  until(what: string, holds: () => Promise<boolean>): Promise<void> {
    return this.cluster.until(what, () => {
      for (const [member, flags] of this.#supervised) if (!member.isRunning) member.start(flags);
      return holds();
    });
  }
}
