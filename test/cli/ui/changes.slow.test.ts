import { setImmediate } from 'node:timers/promises';
import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, it } from 'vitest';
import { Changes } from '../../../src/cli/ui/changes.js';
import { ShownSource } from '../../../src/cli/ui/shown-source.js';
import { inCluster } from '../../../src/cli/ui/take-back.js';
import { KeyValue } from '../../../src/protocol/proto/gen/mvccpb/kv.js';
import type { KeySource } from '../../../src/tools/sources/source.js';

const { signal } = new AbortController();
const REVISIONS = 300;
const VALUE_BYTES = 60_000;

function versionAt(modRevision: number): KeyValue {
  const value = `image: registry.invalid/app-${modRevision}\n# ${'x'.repeat(VALUE_BYTES)}\n`;
  const version = modRevision - 1;
  return KeyValue.create({
    key: Buffer.from('k'),
    value: Buffer.from(value),
    modRevision,
    version,
  });
}

const keys: Pick<KeySource, 'kind' | 'revisions' | 'lookUp' | 'changes'> = {
  kind: 'database',
  revisions: async () => ({ current: REVISIONS, compacted: 0 }),
  lookUp: async (lookups) => lookups.map(({ revision }) => versionAt(revision)),
  async *changes({ from = 2, to = REVISIONS }) {
    for (let at = from; at <= to; at++) yield [{ isDelete: false, keyValue: versionAt(at) }];
  },
};

function liveHeapBytes(): number {
  setFlagsFromString('--expose-gc');
  runInNewContext('gc')();
  return getHeapStatistics().used_heap_size;
}

it('keeps the descriptions of changes without their values', async () => {
  const options = { keys: keys as KeySource, prefix: '', separator: '/', decoding: {} };
  const takeBack = inCluster({ connection: [] }, []);
  const changes = new Changes(new ShownSource(options), takeBack);
  const { next, changes: newest } = await changes.list({}, signal);
  expect(newest[0]?.fields).toMatchObject([{ path: 'image', after: 'registry.invalid/app-300' }]);
  const before = liveHeapBytes();
  const { next: last } = await changes.list({ before: next }, signal);
  await changes.list({ before: last }, signal);
  // Two values for each of 200 changes would take four times as much.
  expect(liveHeapBytes() - before).toBeLessThan(100 * VALUE_BYTES);
  expect((await changes.list({}, signal)).changes).toEqual(newest);
});

it('lets go of the changes that a running cluster has compacted', async () => {
  let revisions = { current: REVISIONS, compacted: 0 };
  const running = { ...keys, revisions: async () => revisions } as KeySource;
  const source = new ShownSource({ keys: running, prefix: '', separator: '/', decoding: {} });
  const changes = new Changes(source, inCluster({ connection: [] }, []));
  await changes.list({}, signal);
  const [old, kept] = await source.index
    .read('', { from: REVISIONS - 1, to: REVISIONS }, signal)
    .then((span) => span.changes.map((change) => new WeakRef(change)));
  revisions = { current: REVISIONS, compacted: REVISIONS - 1 };
  await expect.poll(() => source.revisions()).toEqual(revisions);
  expect((await changes.list({}, signal)).changes).toMatchObject([{ revision: REVISIONS }]);
  await setImmediate();
  liveHeapBytes();
  expect([old?.deref(), kept?.deref()?.revision]).toEqual([undefined, REVISIONS]);
});
