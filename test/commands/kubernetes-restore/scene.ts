import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { Client } from '../../../src/client/client.js';
import BackupRestore from '../../../src/commands/backup/restore.js';
import BackupRun from '../../../src/commands/backup/run.js';
import Undelete from '../../../src/commands/undelete.js';
import { startEtcd } from '../../../src/testing.js';
import { prefixRange } from '../../../src/tools/sources/source.js';
import { type CommandResult, runCommand } from '../../support/run-command.js';
import { tempDir } from '../../support/temp-dir.js';

/** The kinds of the directories that are owners in the tests. */
const OWNER_TYPES: Readonly<Record<string, readonly [string, string]>> = {
  namespaces: ['v1', 'Namespace'],
  configmaps: ['v1', 'ConfigMap'],
  'services/specs': ['v1', 'Service'],
  deployments: ['apps/v1', 'Deployment'],
  replicasets: ['apps/v1', 'ReplicaSet'],
  statefulsets: ['apps/v1', 'StatefulSet'],
  jobs: ['batch/v1', 'Job'],
  'example.com/mice': ['example.com/v1', 'Mouse'],
};

export const TERMINATING = { metadata: { deletionTimestamp: '2026-01-31T12:00:00Z' } };

export interface Fields {
  /** The paths of the owners. */
  readonly owners?: readonly string[];
  readonly metadata?: object;
  readonly [field: string]: unknown;
}

function typeAndName(path: string): { apiVersion: string; kind: string; name: string } {
  const found = Object.entries(OWNER_TYPES).find(([directory]) => path.startsWith(`${directory}/`));
  const [apiVersion, kind] = found?.[1] ?? ['v1', 'Object'];
  return { apiVersion, kind, name: path.slice(path.lastIndexOf('/') + 1) };
}

/** Returns the JSON of an object. Its UID is derived from its path, unless `metadata` has one. */
export function objectAt(path: string, { owners = [], metadata, ...fields }: Fields = {}): string {
  const { name, ...type } = typeAndName(path);
  const ownerReferences = owners.map((owner) => ({ ...typeAndName(owner), uid: `uid:${owner}` }));
  const all = { name, uid: `uid:${path}`, ownerReferences, ...metadata };
  return JSON.stringify({ ...type, metadata: all, ...fields });
}

/** A member with a registry, in which a test plays the API server. Paths lack the prefix. */
export class Scene {
  readonly client: Client;
  readonly endpoint: string;
  readonly prefix: string;
  #backups: string | undefined;

  private constructor(endpoint: string, prefix: string) {
    this.client = new Client({ endpoints: [endpoint] });
    this.endpoint = endpoint;
    this.prefix = prefix;
  }

  /** Starts a member that has the namespaces `shop` and `other`. */
  static async start(prefix = '/registry/', flags: readonly string[] = []): Promise<Scene> {
    const etcd = await startEtcd({ flags });
    const scene = new Scene(etcd.endpoint, prefix);
    onTestFinished(async () => {
      scene.client.close();
      await etcd.stop();
    });
    await scene.put({ 'namespaces/shop': {}, 'namespaces/other': {} });
    return scene;
  }

  /** Writes objects, or values as they are. Returns the last revision. */
  async put(objects: Readonly<Record<string, Fields | string | Buffer>>): Promise<number> {
    for (const [path, content] of Object.entries(objects)) {
      const isValue = typeof content === 'string' || Buffer.isBuffer(content);
      await this.client.put(this.prefix + path, isValue ? content : objectAt(path, content));
    }
    return this.revision();
  }

  async delete(...paths: string[]): Promise<void> {
    for (const path of paths) await this.client.kv.deleteRange({ key: this.prefix + path });
  }

  /** Marks the namespace, deletes its objects, and then the namespace. */
  async deleteNamespace(name = 'shop'): Promise<void> {
    await this.put({ [`namespaces/${name}`]: TERMINATING });
    const paths = [...(await this.revisions()).keys()];
    await this.delete(...paths.filter((path) => path.includes(`/${name}/`)), `namespaces/${name}`);
  }

  async revision(): Promise<number> {
    return (await this.client.kv.range({ key: 'none' })).header?.revision ?? 0;
  }

  async compact(): Promise<void> {
    await this.client.kv.compact({ revision: await this.revision(), physical: true });
  }

  async value(path: string): Promise<string | undefined> {
    return (await this.client.get(this.prefix + path))?.value.toString();
  }

  /** Returns the mod_revision of each path. */
  async revisions(): Promise<Map<string, number>> {
    const { kvs } = await this.client.kv.range(prefixRange(Buffer.from(this.prefix)));
    const pathOf = (key: Buffer): string => key.toString().slice(this.prefix.length);
    return new Map(kvs.map(({ key, modRevision }) => [pathOf(key), modRevision]));
  }

  /** Runs `undelete`, and also returns the paths that it wrote. */
  undelete(...argv: string[]): Promise<Outcome> {
    return this.#observe(Undelete, [`--endpoints=${this.endpoint}`, ...argv]);
  }

  /** Adds a backup to the directory, and returns that. */
  async backUp(): Promise<string> {
    this.#backups ??= join(await tempDir(), 'backups');
    const argv = [`--endpoints=${this.endpoint}`, `--to=${this.#backups}`];
    expect((await runCommand(BackupRun, argv)).exitCode).toBe(0);
    return this.#backups;
  }

  restore(backups: string, ...argv: string[]): Promise<Outcome> {
    return this.#observe(BackupRestore, [backups, `--to=${this.endpoint}`, ...argv]);
  }

  async #observe(command: Parameters<typeof runCommand>[0], argv: string[]): Promise<Outcome> {
    const before = await this.revision();
    const result = await runCommand(command, ['--settle=0', ...argv]);
    const changed = [...(await this.revisions())].filter(([, revision]) => revision > before);
    const revisions = [...new Set(changed.map(([, revision]) => revision))].sort((a, b) => a - b);
    const transactions = revisions.map((wanted) =>
      changed.filter(([, revision]) => revision === wanted).map(([path]) => path),
    );
    return { ...result, written: changed.map(([path]) => path), transactions };
  }
}

export interface Outcome extends CommandResult {
  /** In alphabetical order. */
  readonly written: readonly string[];
  /** The same paths, by the transaction that wrote them last. */
  readonly transactions: readonly (readonly string[])[];
}

export const DEFINITION = 'apiextensions.k8s.io/customresourcedefinitions/mice.example.com';
export const MICE: Fields = {
  apiVersion: 'apiextensions.k8s.io/v1',
  kind: 'CustomResourceDefinition',
  spec: { group: 'example.com', names: { plural: 'mice', kind: 'Mouse' } },
};

/** A Deployment in `shop` with its ReplicaSet and pod. */
export const WEB: Readonly<Record<string, Fields>> = {
  'deployments/shop/web': {},
  'replicasets/shop/web-1': { owners: ['deployments/shop/web'] },
  'pods/shop/web-1-a': { owners: ['replicasets/shop/web-1'] },
};
