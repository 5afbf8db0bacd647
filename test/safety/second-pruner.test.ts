/** What goes because something else exists is not lost if a second program acts at any moment. */

import { describe, expect, it } from 'vitest';
import { MemoryFs } from '../../src/base/platform/files/memory-fs.js';
import { nodeClock } from '../../src/base/platform/time/node-clock.js';
import { amendManifest, writeManifest } from '../../src/tools/backup/catalog.js';
import { readInventory } from '../../src/tools/backup/inventory.js';
import { parseKeepRules } from '../../src/tools/backup/retention/policy.js';
import {
  type PruneOptions,
  pruneStore,
  removeExpired,
} from '../../src/tools/backup/retention/prune.js';
import { DirectoryStore } from '../../src/tools/stores/directory-store.js';
import { StoreError, writeStored } from '../../src/tools/stores/store.js';
import { snapshotImage, sourceOf, storeBackup } from '../tools/backup/support.js';
import { backup, DAY, type Listed, nameOf } from '../tools/backup/window/listing.js';
import { MemoryStore } from '../tools/backup/window/memory-store.js';

type Actor = (store: DirectoryStore) => Promise<unknown>;

const OPERATIONS = ['entries', 'create', 'createExclusively', 'remove'] as const;

/**
 * Runs `first`, and all of `second` before its operation number `at`. Returns the operations of
 * `first` from there on, or undefined if it has fewer.
 */
async function interleaved(store: DirectoryStore, first: Actor, second: Actor, at: number) {
  let count = 0;
  let isSecond = false;
  let running: Promise<unknown> | undefined;
  const later: string[] = [];
  const before = async (operation: string, name = ''): Promise<void> => {
    if (isSecond) return;
    if (count++ === at) {
      // Operations that `first` makes side by side get here before `second` begins.
      running = Promise.resolve().then(async () => {
        isSecond = true;
        await second(store).finally(() => {
          isSecond = false;
        });
      });
    }
    if (running !== undefined) later.push(`${operation} ${name}`);
    await running;
  };
  for (const operation of OPERATIONS) {
    const original = store[operation].bind(store) as (name?: string) => Promise<unknown>;
    const wrapped = (name?: string) => before(operation, name).then(() => original(name));
    Object.assign(store, { [operation]: wrapped });
  }
  const read = store.read.bind(store);
  store.read = async function* (name) {
    await before('read', name);
    yield* read(name);
  };
  await first(store);
  isSecond = true;
  return running && later;
}

/** Returns all revisions that the store can restore, by backup. */
async function statesOf(store: DirectoryStore): Promise<string[]> {
  const { chains } = await readInventory(store);
  return chains.flatMap(({ restorable, manifest: { name, revision } }) =>
    Array.from(
      { length: restorable ? restorable.end.revision - revision + 1 : 0 },
      (_, at) => `${name} ${revision + at}`,
    ),
  );
}

const rules = (text: string) => parseKeepRules(text) ?? [];
const pruning =
  (options: Partial<PruneOptions>): Actor =>
  (store) =>
    pruneStore(store, { rules: [], ...options }, async () => {}).catch((error: unknown) =>
      // The other program has removed what this one names.
      expect([options.selection !== undefined, String(error)]).toEqual([
        true,
        expect.stringMatching(/no backup|manifest is missing/),
      ]),
    );

async function add(store: DirectoryStore, { manifest, files }: Listed): Promise<void> {
  for (const { name } of files) await writeStored(store, name);
  await writeManifest(store, manifest);
}

describe('two programs that prune one store', () => {
  const BACKUPS = [
    backup(-80, 10, [[11, 11, -79]]),
    backup(-60, 15, [], { tags: ['t'] }),
    backup(-52, 17),
    backup(-51, 18, [], { tags: ['t'] }),
    backup(-50, 20, [
      [21, 21, -49],
      [22, 22, -48],
      [21, 22, -48],
      [23, 23, -45],
    ]),
  ];
  const NEW = backup(-40, 30);
  const ACTORS: Record<string, Actor> = {
    'the last one': pruning({ rules: rules('last:1') }),
    'months and a window': pruning({ rules: rules('1M:3'), withinMillis: DAY }),
    'a name': pruning({ selection: { names: [nameOf(-52)], tags: [] } }),
    'a tag': pruning({ rules: rules('last:1'), selection: { names: [], tags: ['t'] } }),
    async 'a new backup'(store) {
      await add(store, NEW);
      await removeExpired(store, { rules: rules('last:2') }, NEW.manifest);
    },
  };

  it.each(Object.entries(ACTORS))('keep what both orders keep: %s', async (_, first) => {
    for (const [name, second] of Object.entries(ACTORS)) {
      const serial = async (...actors: Actor[]): Promise<string[]> => {
        const store = await MemoryStore.with(...BACKUPS);
        for (const actor of actors) await actor(store);
        return statesOf(store);
      };
      const [one, other] = [await serial(first, second), await serial(second, first)];
      const owed = one.filter((state) => other.includes(state));
      expect(owed).toContain(`${nameOf(-50)} 23`);
      for (let at = 0; ; at++) {
        const store = await MemoryStore.with(...BACKUPS);
        if ((await interleaved(store, first, second, at)) === undefined) break;
        expect(await statesOf(store), `${name} at ${at}`).toEqual(expect.arrayContaining(owed));
      }
    }
  });
});

describe('a backup that was to go', () => {
  const [OLDEST, OLDER, LATEST] = [backup(-3, 10), backup(-2, 20), backup(-1, 30)];
  const failure = { at: LATEST.manifest.startedAt, reason: 'no key' };
  const recording =
    (verification: Listed['manifest']['verification']): Actor =>
    (store) =>
      amendManifest(store, LATEST.manifest.name, { verification });

  it.each<[string, Actor, boolean]>([
    ['stays if the latest is found damaged', recording({ problem: 'damaged' }), true],
    ['stays if the latest fails a drill', recording({ drill_failure: failure }), true],
    ['stays if the latest is removed', (store) => store.removeBackup(LATEST.manifest.name), true],
    ['stays if it gets changes', (store) => add(store, backup(-2, 20, [[21, 31, 0]])), true],
    ['goes if the latest passes a check', recording({ verifiedAt: failure.at }), false],
  ])('%s', async (_, second, stays) => {
    const { name } = OLDER.manifest;
    const afterBackup: Actor = (store) =>
      removeExpired(store, { rules: rules('last:1') }, LATEST.manifest).catch((error: unknown) =>
        expect(String(error)).toContain('no old backup was removed'),
      );
    for (const first of [pruning({ rules: rules('last:1') }), afterBackup]) {
      for (let at = 0; ; at++) {
        const store = await MemoryStore.with(OLDEST, OLDER, LATEST);
        const later = await interleaved(store, first, second, at);
        // Once its claim is the next step, the removal has begun.
        if (later === undefined || later[0] === `createExclusively .${name}.claim`) {
          expect([at > 6, later !== undefined]).toEqual([true, true]);
          break;
        }
        expect((await statesOf(store)).includes(`${name} 20`), `at ${at}`).toBe(stays);
      }
    }
  });
});

describe('a new backup for which an older one was removed', () => {
  function scene(laterMillis = 0) {
    const fs = Object.assign(new MemoryFs(), { changedMillis: async () => nodeClock.wallMillis() });
    const clock = { wallMillis: () => nodeClock.wallMillis() + laterMillis };
    return { fs, store: new DirectoryStore({ fs, clock, path: '/b' }) };
  }

  it.each([true, false])(
    'stays if its manifest is stored in spite of an error: %s',
    async (isStored) => {
      const { fs, store } = scene();
      await store.prepare();
      const draft = { fs, clock: nodeClock, store, temporaryPath: '/snapshot' };
      await storeBackup({ ...draft, source: sourceOf(snapshotImage(1)) });
      const create = store.create.bind(store);
      store.create = async (name) => {
        const file = await create(name);
        if (!name.endsWith('.json')) return file;
        const publish = async (): Promise<void> => {
          if (isStored) await file.publish();
          await pruning({ rules: rules('last:1') })(store);
          throw new StoreError('no answer', undefined);
        };
        return { write: (chunk) => file.write(chunk), discard: () => file.discard(), publish };
      };
      await expect(storeBackup({ ...draft, source: sourceOf(snapshotImage(2)) })).rejects.toThrow(
        'no answer',
      );
      const { chains } = await readInventory(store);
      expect(chains.map(({ restorable }) => restorable?.manifest.keys)).toEqual([isStored ? 2 : 1]);
      expect(await store.entries()).toHaveLength(isStored ? 3 : 2);
    },
  );

  it('is not taken for abandoned if it was finished after the listing', async () => {
    const { store } = scene(2 * DAY);
    const slow = backup(-1, 1);
    await store.prepare();
    await store.claim(slow.manifest.name);
    await writeStored(store, slow.manifest.file.name);
    await interleaved(
      store,
      () => store.prepare(),
      () => writeManifest(store, slow.manifest),
      1,
    );
    expect(await statesOf(store)).toHaveLength(1);
  });
});
