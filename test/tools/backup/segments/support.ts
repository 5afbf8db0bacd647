import { join } from 'node:path';
import { newPartPath } from '../../../../src/base/platform/files/temporary-names.js';
import { nodeClock } from '../../../../src/base/platform/time/node-clock.js';
import type { RecoveryTarget } from '../../../../src/base/recovery-target.js';
import type { Client } from '../../../../src/client/client.js';
import { Follower } from '../../../../src/tools/backup/following/follower.js';
import type { FollowerEvent } from '../../../../src/tools/backup/following/follower-options.js';
import { rebuildDatabase } from '../../../../src/tools/backup/rebuilding/rebuild-database.js';
import {
  planRecovery,
  type RecoveryPlan,
} from '../../../../src/tools/backup/rebuilding/recovery-plan.js';
import { unpackBackup } from '../../../../src/tools/backup/unpacking/unpack.js';
import type {
  DecryptionKeys,
  EncryptionKeys,
} from '../../../../src/tools/encryption/encryption-keys.js';
import { memberSource } from '../../../../src/tools/files/snapshots/snapshot-source.js';
import { DirectoryStore } from '../../../../src/tools/stores/directory-store.js';
import { SimulatedFs } from '../../../support/simulated-fs.js';
import { readChains, storeBackup } from '../support.js';

const REBUILT = '/temporary';

/** Keys that encrypt and decrypt backups. */
export interface Keys {
  readonly encryption: EncryptionKeys;
  readonly decryption: DecryptionKeys;
}

/** Backups in memory, with a follower that can be started and stopped. */
export class FollowedCluster {
  readonly fs = new SimulatedFs();
  readonly store = new DirectoryStore({
    fs: this.fs,
    clock: nodeClock,
    path: '/backups',
  });
  readonly events: FollowerEvent[] = [];
  readonly #client: Client;
  readonly #keys: Keys | undefined;
  #controller = new AbortController();
  #running: Promise<void> | undefined;
  #notify = (): void => {};
  #storedRevision = 0;
  #isFollowing = false;

  constructor(client: Client, keys?: Keys) {
    this.#client = client;
    this.#keys = keys;
  }

  /** Resolves when the follower has begun to extend a backup. */
  async start(client = this.#client): Promise<void> {
    this.#isFollowing = false;
    await this.store.prepare();
    this.#controller = new AbortController();
    const follower = new Follower({
      client,
      store: this.store,
      clock: nodeClock,
      keys: this.#keys?.encryption,
      backUp: (signal) => this.#backUp(client, signal),
      callOptions: () => ({ deadlineMillis: nodeClock.monotonicMillis() + 5000 }),
      intervalMillis: 5,
      onEvent: (event) => this.#take(event),
      signal: this.#controller.signal,
    });
    this.#running = follower.run();
    await this.#until(() => this.#isFollowing);
  }

  async stop(): Promise<void> {
    this.#controller.abort();
    await this.#running;
    this.#running = undefined;
  }

  async #backUp(client: Client, signal: AbortSignal) {
    return storeBackup({
      fs: this.fs,
      clock: nodeClock,
      source: await memberSource(client, () => ({})),
      store: this.store,
      keys: this.#keys?.encryption,
      temporaryPath: newPartPath(this.store.locate('snapshot')),
      signal,
    });
  }

  /** Waits until a revision is stored. */
  async stored(revision: number): Promise<void> {
    await this.#until(() => this.#storedRevision >= revision);
  }

  async plan(target: RecoveryTarget): Promise<RecoveryPlan> {
    return planRecovery(this.store, await readChains(this.store), target, this.#keys?.decryption);
  }

  /** Rebuilds a state and returns the path of its database. */
  async rebuild(plan: RecoveryPlan, keys = this.#keys?.decryption): Promise<string> {
    const { fs, store } = this;
    const { manifest } = plan;
    await fs.removeTree(REBUILT);
    await fs.makeDirectory(REBUILT);
    const snapshot = join(REBUILT, 'snapshot.db');
    const path = join(REBUILT, 'rebuilt.db');
    await unpackBackup({ fs, store, file: manifest.file.name, manifest, keys, path: snapshot });
    await rebuildDatabase({ ...plan, fs, store, keys, snapshot, path });
    return path;
  }

  /** Waits for a condition. Rejects if the follower fails. */
  async #until(condition: () => boolean): Promise<void> {
    while (!condition()) {
      const event = new Promise<void>((resolve) => {
        this.#notify = resolve;
      });
      await Promise.race([this.#running, event]);
    }
  }

  #take(event: FollowerEvent): void {
    this.events.push(event);
    if (event.kind === 'segment') this.#storedRevision = event.segment.end.revision;
    if (event.kind === 'backup') this.#storedRevision = event.manifest.revision;
    if (event.kind === 'following') this.#isFollowing = true;
    this.#notify();
  }
}
