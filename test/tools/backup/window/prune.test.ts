import { describe, expect, it, vi } from 'vitest';
import { readCatalog, writeManifest } from '../../../../src/tools/backup/catalog.js';
import { readInventory } from '../../../../src/tools/backup/inventory.js';
import {
  applyRetention,
  type BackupEvent,
} from '../../../../src/tools/backup/making/make-backup.js';
import { parseKeepRules } from '../../../../src/tools/backup/retention/policy.js';
import {
  type PruneOptions,
  pruneStore,
  removeExpired,
  replacedSegments,
} from '../../../../src/tools/backup/retention/prune.js';
import type { Chain } from '../../../../src/tools/backup/segments/chain.js';
import { markFile } from '../../../../src/tools/backup/segments/marks.js';
import { extractFile, indexFile } from '../../../../src/tools/backup/segments/segment-index.js';
import { writeStored } from '../../../../src/tools/stores/store.js';
import { backup, DAY, type Listed, listing, nameOf } from './listing.js';
import { MemoryStore } from './memory-store.js';

const OLD = backup(-90, 1, [[2, 2, -89]]);
const MONTHLY = backup(
  -80,
  10,
  [
    [11, 11, -79],
    [12, 12, -78],
  ],
  { untimed: [-80, -79] },
);
const PLAIN = backup(-60, 15);
/** Its first two files of changes were merged. */
const LATEST = backup(-50, 20, [
  [21, 21, -49],
  [22, 22, -48],
  [21, 22, -48],
  [23, 23, -45],
]);
const RETENTION = { rules: parseKeepRules('1M:2') ?? [], withinMillis: DAY };

const filled = () => MemoryStore.with(OLD, MONTHLY, PLAIN, LATEST);
const filesOf = ({ manifest, files }: Listed, ...places: number[]) =>
  [`${manifest.name}.json`, ...places.map((at) => files[at]?.name)].sort();

async function prune(store: MemoryStore, options: Partial<PruneOptions> = {}) {
  const actions: string[] = [];
  const summary = await pruneStore(store, { ...RETENTION, ...options }, async ({ action }) => {
    actions.push(action);
  });
  return { actions, ...summary };
}

describe('pruning', () => {
  it('does what its dry run says, which changes nothing', async () => {
    const store = await filled();
    for (const other of ['x.key.age', 'notes']) await writeStored(store, `${nameOf(-80)}.${other}`);
    const before = await store.names();
    const prepare = vi.spyOn(store, 'prepare');
    const planned = await prune(store, { isDryRun: true });
    expect(planned).toEqual({
      actions: ['remove', 'remove-changes', 'remove', 'keep'],
      ...{ kept: 2, removed: 2, locked: 0, replacedFiles: 2, lockedFiles: 0, uncheckedFiles: 0 },
    });
    expect([await store.names(), prepare.mock.calls.length]).toEqual([before, 0]);
    expect(await prune(store)).toEqual(planned);
    expect(await store.names()).toEqual([
      ...filesOf(MONTHLY, 0),
      `${nameOf(-80)}.notes`,
      ...filesOf(LATEST, 0, 3, 4),
    ]);
    expect(prepare).toHaveBeenCalledOnce();
  });

  it('counts only the replaced files of backups that stay', async () => {
    const store = await MemoryStore.with(LATEST, backup(-40, 30, [[31, 31, -35]]));
    expect(await prune(store)).toMatchObject({ removed: 1, replacedFiles: 0 });
  });

  it('has no summary for an empty store, and stops at a signal', async () => {
    expect(await prune(await MemoryStore.with())).toEqual({ actions: [] });
    const store = await filled();
    await expect(prune(store, { signal: AbortSignal.abort('stop') })).rejects.toBe('stop');
    expect(await store.names()).toEqual(await (await filled()).names());
  });

  it('leaves no gap wherever it is interrupted, and the next run ends the work', async () => {
    const whole = await filled();
    await prune(whole);
    const removals = whole.requests.filter((request) => request.startsWith('remove')).length;
    for (let allowed = 0; allowed < removals; allowed++) {
      const store = await filled();
      let left = allowed;
      store.refuses = (operation) => operation === 'remove' && left-- <= 0 && 'down';
      await expect(prune(store)).rejects.toThrow('down');
      const { entries, chains } = await readInventory(store);
      expect(chains.filter(({ restorable, cutOff }) => restorable && !cutOff)).toHaveLength(
        entries.length,
      );
      store.refuses = () => false;
      await prune(store);
      expect(await store.names()).toEqual(await whole.names());
    }
  });

  it.each(['.json', '.db.gz'])(
    'reports a backup whose %s is locked, and keeps it whole',
    async (suffix) => {
      const store = await filled();
      store.refuses = (operation, name) =>
        operation !== 'read' && name === nameOf(-90) + suffix && 'locked';
      expect(await prune(store)).toMatchObject({ locked: 1, removed: 1 });
      expect((await store.names()).slice(0, 3)).toEqual(filesOf(OLD, 0, 1));
      expect(store.requests.filter((request) => request.startsWith('create'))).toHaveLength(
        suffix === '.json' ? 0 : 1,
      );
    },
  );

  it('keeps the manifest of a snapshot that is locked and archived', async () => {
    const store = await filled();
    store.refuses = (operation, name) =>
      name === OLD.manifest.file.name && (operation === 'read' ? 'archived' : 'locked');
    await prune(store);
    expect((await store.names()).slice(0, 3)).toEqual(filesOf(OLD, 0, 1));
  });

  it('reports locked changes in each run, and lists no backup whose snapshot is gone', async () => {
    const store = await filled();
    store.refuses = (operation, name) =>
      operation === 'remove' && name.endsWith('.log.gz') && 'locked';
    for (let run = 0; run < 2; run++) {
      expect(await prune(store)).toMatchObject({ locked: 2, replacedFiles: 0, lockedFiles: 2 });
    }
    expect((await readCatalog(store)).map(({ name }) => name)).toEqual([-80, -50].map(nameOf));
  });

  it.each([OLD.files[0], LATEST.files[1]])(
    'fails for a denied file, after the other backups',
    async (file) => {
      const store = await filled();
      store.refuses = (_operation, name) => name === file?.name && 'unreadable';
      await expect(prune(store)).rejects.toThrow('unreadable');
      expect(await store.names()).not.toContain(PLAIN.manifest.file.name);
    },
  );

  it('stops at once if the store is down', async () => {
    const store = await filled();
    store.refuses = (operation) => operation === 'remove' && 'down';
    await expect(prune(store)).rejects.toThrow('down');
    expect(store.requests.filter((request) => request.startsWith('remove'))).toHaveLength(1);
  });

  it('does not trust the index', async () => {
    const store = await filled();
    store.isRemote = true;
    await readCatalog(store, { index: 'update' });
    store.refuses = (operation, name) =>
      operation === 'read' && name === `${nameOf(-50)}.json` && 'archived';
    await expect(removeExpired(store, { rules: [] }, LATEST.manifest)).rejects.toThrow(
      'no old backup',
    );
    await prune(store);
    expect(await store.names()).toContain(PLAIN.manifest.file.name);
  });
});

describe('after a backup', () => {
  it.each<[string, Listed, boolean]>([
    ['a later one', backup(2, 30), true],
    ['an earlier one', backup(0, 30), false],
    ['one from the future', backup(400, 30), false],
    ['a foreign one', backup(2, 30, [], { clusterId: 'f' }), false],
    ['a damaged one', backup(2, 30, [], { verification: { problem: 'cut' } }), false],
  ])('that has vanished, %s allows removals: $2', async (_title, other, isAllowed) => {
    const store = await MemoryStore.with(PLAIN, other);
    const { manifest } = backup(1, 30, [], { made_after: [nameOf(400)] });
    const [{ status }] = await Promise.allSettled([removeExpired(store, { rules: [] }, manifest)]);
    expect([status, (await store.names()).length]).toEqual(
      isAllowed ? ['fulfilled', 2] : ['rejected', 4],
    );
  });

  it.each<[Listed, number | undefined, RegExp[]]>([
    [OLD, undefined, [/--keep-within/]],
    [OLD, DAY, []],
    [PLAIN, undefined, []],
    [MONTHLY, DAY, [/is locked, and will be removed later: locked/]],
  ])(
    'a lock, and changes that go without a window, cause warnings: %#',
    async (old, withinMillis, expected) => {
      const store = await MemoryStore.with(old, LATEST);
      store.refuses = (operation, name) =>
        operation === 'remove' && name.includes(nameOf(-80)) && 'locked';
      const warnings: string[] = [];
      const onEvent = (event: BackupEvent) =>
        event.kind === 'warning' && warnings.push(event.warning);
      await applyRetention(
        { store, retention: { rules: [], withinMillis } },
        LATEST.manifest,
        onEvent,
      );
      expect(warnings).toEqual(expected.map((pattern) => expect.stringMatching(pattern)));
    },
  );
});

it.each<[string, Parameters<typeof backup>[2], string[]]>([
  [
    'inside a merged one',
    [
      [11, 11, 2],
      [12, 12, 3],
      [13, 13, 4],
      [11, 13, 4],
      [14, 14, 5],
    ],
    ['11-11', '12-12', '13-13'],
  ],
  [
    'at the end',
    [
      [11, 11, 2],
      [12, 12, 3],
      [11, 12, 3],
    ],
    ['11-11'],
  ],
  [
    'equal to another',
    [
      [11, 12, 2],
      [11, 12, 3],
      [13, 13, 4],
    ],
    [],
  ],
  [
    'across two others',
    [
      [11, 14, 2],
      [14, 15, 3],
      [15, 19, 4],
    ],
    [],
  ],
  [
    'empty',
    [
      [11, 10, 2],
      [11, 11, 3],
      [12, 11, 4],
      [12, 11, 5],
    ],
    ['11-10', '12-11'],
  ],
  [
    'after a gap',
    [
      [11, 11, 2],
      [13, 13, 3],
      [13, 14, 4],
      [15, 14, 5],
    ],
    [],
  ],
])('files of changes that are %s', (_title, changes, expected) => {
  const replaced = (problem?: string) =>
    replacedSegments(
      listing([backup(1, 10, changes, { verification: { problem } })]).chains[0] as Chain,
    );
  expect(replaced().map(({ firstRevision, end }) => `${firstRevision}-${end.revision}`)).toEqual(
    expected,
  );
  expect(replaced('cut')).toEqual([]);
});

describe('an inventory', () => {
  it('takes one request for all manifests of a bucket, and one for each that has changed', async () => {
    const store = await filled();
    store.isRemote = true;
    const entries = await readCatalog(store, { index: 'update' });
    store.requests.length = 0;
    expect(await readCatalog(store, { index: 'update' })).toEqual(entries);
    expect(store.requests).toHaveLength(1);
    const manifest = { ...OLD.manifest, verification: { problem: 'cut' } };
    await writeManifest(store, manifest);
    store.requests.length = 0;
    expect((await readCatalog(store))[0]?.manifest).toEqual(manifest);
    expect(store.requests).toHaveLength(2);
    await writeStored(store, '.manifests.json.gz', Buffer.from('damaged'));
    expect((await readInventory(store)).chains).toHaveLength(4);
  });

  it('leaves out a manifest that is refused, but fails if all are or the store is down', async () => {
    const store = await filled();
    store.refuses = (_operation, name) => name.includes(nameOf(-90)) && 'unreadable';
    expect((await readInventory(store)).chains).toHaveLength(3);
    store.refuses = (_operation, name) => name.includes(nameOf(-90)) && 'down';
    await expect(readInventory(store)).rejects.toThrow('down');
    store.refuses = () => 'unreadable';
    await expect(readInventory(store)).rejects.toThrow('unreadable');
  });

  it('lists again if a merge has passed its listing', async () => {
    const store = await MemoryStore.with(LATEST);
    const torn = (await store.list()).filter(({ name }) => !name.includes('22_'));
    const list = vi.spyOn(store, 'list').mockResolvedValueOnce(torn);
    expect((await readInventory(store)).spans).toMatchObject([{ toRevision: 23 }]);
    list.mockResolvedValue(torn);
    expect((await readInventory(store)).spans).toMatchObject([{ toRevision: 21 }]);
    expect(list).toHaveBeenCalledTimes(4);
  });
});

it('only changes whose follower had no window lack one', async () => {
  const store = await MemoryStore.with(OLD, PLAIN, LATEST);
  await writeStored(store, markFile({ backup: nameOf(-50), kind: 'window', millis: DAY }));
  const pruned = await removeExpired(store, { rules: [] }, LATEST.manifest);
  expect(pruned.map(({ lacksWindow }) => lacksWindow)).toEqual([true, false, false]);
});

it('checksums go with their changes', async () => {
  const store = await filled();
  const empty = `${backup(-50, 20, [[21, 20, -50]]).files[1]?.name}.age`;
  await writeStored(store, empty);
  for (const name of [`${MONTHLY.files[1]?.name}.age`, empty])
    await writeStored(store, `${name}.${'0'.repeat(64)}.sha256`);
  await prune(store);
  expect(await store.names()).toEqual([...filesOf(MONTHLY, 0), ...filesOf(LATEST, 0, 3, 4)]);
});

it('indexes go with their changes', async () => {
  const store = await filled();
  const beside = ({ files }: Listed, at: number) =>
    [indexFile, extractFile].map((fileOf) => fileOf({ file: files[at]?.name ?? '' }));
  for (const name of [...beside(MONTHLY, 1), ...beside(LATEST, 1), ...beside(LATEST, 3)])
    await writeStored(store, name);
  await prune(store);
  const kept = [...filesOf(MONTHLY, 0), ...filesOf(LATEST, 0, 3, 4), ...beside(LATEST, 3)];
  expect(await store.names()).toEqual(kept.sort());
});

it('replaced files stay after a failed check, and if the merged one cannot be read', async () => {
  const manifest = { ...LATEST.manifest, verification: { changes_problem: 'cut' } };
  expect(await prune(await MemoryStore.with({ ...LATEST, manifest }))).toMatchObject({
    replacedFiles: 0,
  });
  const store = await MemoryStore.with(LATEST);
  store.refuses = (_operation, name) => name === LATEST.files[3]?.name && 'unreadable';
  expect(await prune(store)).toMatchObject({ replacedFiles: 0, uncheckedFiles: 2 });
});

it('a locked backup fails if the store is down before its manifest is back', async () => {
  const store = await filled();
  store.refuses = (operation, name) =>
    name === OLD.manifest.file.name && (operation === 'read' ? 'down' : 'locked');
  await expect(prune(store)).rejects.toThrow('down');
});

it('only a lock brings a manifest back', async () => {
  const store = await filled();
  store.refuses = (_operation, name) => name === OLD.manifest.file.name && 'unreadable';
  await expect(prune(store)).rejects.toThrow('unreadable');
  expect(await store.names()).not.toContain(`${nameOf(-90)}.json`);
});

it('a damaged backup stays with its replaced files', async () => {
  const manifest = { ...LATEST.manifest, verification: { problem: 'cut' } };
  expect(await prune(await MemoryStore.with({ ...LATEST, manifest }))).toMatchObject({
    kept: 1,
    replacedFiles: 0,
  });
});
