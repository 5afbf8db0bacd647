import { setImmediate as nextTurn } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, it, onTestFinished, vi } from 'vitest';
import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import { prefixRange } from '../../../src/index.js';
import { ALL_OBJECTS } from '../../../src/tools/decoding/object-selector.js';
import { deletedObjects } from '../../../src/tools/kubernetes/objects/last-deletions.js';
import { planRestore } from '../../../src/tools/kubernetes/objects/object-restore-plan.js';
import { ObjectWriter } from '../../../src/tools/kubernetes/objects/object-writer.js';
import { selectedPastObjects } from '../../../src/tools/kubernetes/objects/past-objects.js';
import { Registry } from '../../../src/tools/kubernetes/objects/registry.js';
import { RegistryWrites } from '../../../src/tools/kubernetes/objects/registry-writes.js';
import { ClusterSource } from '../../../src/tools/sources/cluster-source.js';
import { planRevert } from '../../../src/tools/write/revert-plan.js';
import { jsonObject } from '../../support/kubernetes-objects.js';
import { server } from '../cluster/mirror/scene.js';

const MIB = 2 ** 20;
const DIRECTORY = '/registry/configmaps/shop/';
const NAMES = Array.from({ length: 160 }, (_, at) => `map-${100 + at}`);
/** The objects then take 40 MiB. */
const LARGE_BYTES = MIB / 4;
/** The 16 MiB that stay in memory, and room for all else. */
const MAX_RETAINED_BYTES = 24 * MIB;

function configMap(name: string, filler: string, bytes: number): string {
  const metadata = { name, namespace: 'shop', uid: name };
  return jsonObject('v1', 'ConfigMap', { metadata, data: { text: filler.repeat(bytes) } });
}

/** Starts a cluster whose namespace `shop` has had ConfigMaps, at `revision`. */
async function deletedMaps(bytes: number) {
  const { client, revision: current } = await server();
  const putAll = async (filler: string): Promise<void> => {
    for (const name of NAMES) await client.put(DIRECTORY + name, configMap(name, filler, bytes));
  };
  const metadata = { name: 'shop', uid: 'shop' };
  await client.put('/registry/namespaces/shop', jsonObject('v1', 'Namespace', { metadata }));
  await putAll('a');
  const revision = await current();
  await client.kv.deleteRange(prefixRange(DIRECTORY));
  const source = new ClusterSource({ client, name: 'test' });
  const plan = async () => {
    const now = new Registry(source, '/registry/', {});
    const selection = { ...ALL_OBJECTS, namespaces: ['shop'] };
    const found = await selectedPastObjects({ past: now, now, selection, revision });
    const rules = { overwrites: true, addsDependencies: false, skipsReplaced: true };
    return planRestore(found, { past: now, now, nowMillis: 0, ...rules });
  };
  return { client, source, revision, current, putAll, plan };
}

async function usedBytes(): Promise<number> {
  setFlagsFromString('--expose-gc');
  const collect: () => void = runInNewContext('gc');
  // A weak reference holds its target until the turn ends.
  await nextTurn();
  collect();
  // Buffers are freed in the background, which the next collection waits for.
  collect();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return heapUsed + arrayBuffers;
}

/** Returns the memory that dropping a result frees, so that the server's own does not count. */
async function retainedBytes(make: () => Promise<unknown>): Promise<number> {
  const kept: unknown[] = [];
  await make().then((result) => void kept.push(result));
  const before = await usedBytes();
  kept.pop();
  return before - (await usedBytes());
}

function fillDisk(): void {
  const space = { freeBytes: 0, totalBytes: 1e12 };
  const spy = vi.spyOn(nodeFs, 'diskSpaceSync').mockReturnValue(space);
  onTestFinished(() => spy.mockRestore());
}

it('a plan keeps in memory neither the past values nor the present ones', async () => {
  const { source, revision, putAll, plan } = await deletedMaps(LARGE_BYTES);
  const ofRange = await retainedBytes(async () => {
    const past = { source, revision };
    const writes = new RegistryWrites({ past, witness: past, options: {}, keepsLeased: false });
    for (const name of NAMES) {
      const content = { value: Buffer.from(configMap(name, 'a', 1)), lease: 0n };
      await writes.others([{ key: Buffer.from(DIRECTORY + name), content, notAfter: 0 }]);
    }
    expect([...writes.taken.values()].map(({ size }) => size)).toEqual([NAMES.length]);
    return writes;
  });
  expect.soft(ofRange).toBeLessThan(MAX_RETAINED_BYTES);
  await putAll('b');
  const ofSelection = await retainedBytes(async () => {
    const planned = await plan();
    expect(planned.overwrites.size).toBe(NAMES.length);
    return planned;
  });
  expect.soft(ofSelection).toBeLessThan(MAX_RETAINED_BYTES);
});

it('a revert, and a search for deletions, keep no values in memory either', async () => {
  const { client, source, revision, current, putAll } = await deletedMaps(LARGE_BYTES);
  const ofSearch = await retainedBytes(async () => {
    const deleted = await deletedObjects(new Registry(source, '/registry/', {}), ALL_OBJECTS);
    expect(deleted.length).toBe(NAMES.length);
    return deleted;
  });
  expect.soft(ofSearch).toBeLessThan(MAX_RETAINED_BYTES);
  await putAll('b');
  const runs = [{ first: revision + 1, last: await current() }];
  const ofRevert = await retainedBytes(async () => {
    const into = new ClusterSource({ client, name: 'test' });
    const chosen = { source: into, range: prefixRange('/registry/'), runs, decoding: {} };
    const planned = await planRevert({ ...chosen, into, nowMillis: 0 });
    expect(planned.objects.restore?.overwrites.size).toBe(NAMES.length);
    return planned;
  });
  expect.soft(ofRevert).toBeLessThan(MAX_RETAINED_BYTES);
});

it('a large plan is written whole, although the source is compacted and the disk is full', async () => {
  const { client, current, plan } = await deletedMaps(LARGE_BYTES);
  const planned = await plan();
  await client.kv.compact({ revision: await current(), physical: true });
  fillDisk();
  // As a controller does, so that the check afterwards reads values that the plan has not seen.
  const changed = NAMES.slice(0, 8);
  const pause = async (): Promise<void> => {
    for (const name of changed) {
      const { kvs } = await client.kv.range({ key: DIRECTORY + name });
      await client.put(DIRECTORY + name, `${kvs[0]?.value} `);
    }
  };
  const options = { kv: client.kv, callOptions: () => ({}), wallMillis: () => 0, pause };
  expect((await new ObjectWriter(planned, options).run()).failed).toEqual([]);
  const wrong: string[] = [];
  for (const name of NAMES) {
    const { kvs } = await client.kv.range({ key: DIRECTORY + name });
    if (kvs[0]?.value.toString().trim() !== configMap(name, 'a', LARGE_BYTES)) wrong.push(name);
  }
  expect(wrong).toEqual([]);
});

it('a large plan is refused if its values find no room', async () => {
  const { plan } = await deletedMaps(LARGE_BYTES / 2);
  fillDisk();
  await expect(plan()).rejects.toThrow(/no space left on device.*set TMPDIR/);
});

it('a small plan needs no room', async () => {
  const { plan } = await deletedMaps(1000);
  fillDisk();
  expect((await plan()).writes.size).toBe(NAMES.length);
});
