import { expect, it } from 'vitest';
import { KeyValue } from '../../../src/protocol/proto/gen/mvccpb/kv.js';
import { BinaryWriter } from '../../../src/protocol/proto/wire/writer.js';
import { decodeValue } from '../../../src/tools/decoding/decode-value.js';
import { mapVersions } from '../../../src/tools/decoding/merge/merge-values.js';
import { directUpdate, mergeObjects } from '../../../src/tools/kubernetes/objects/object-update.js';
import { storedObject } from '../../../src/tools/kubernetes/objects/stored-object.js';

const key = Buffer.from('/registry/deployments/shop/web');
const ID = { directory: 'deployments', resource: 'deployments', namespace: 'shop', name: 'web' };

function message(fields: Readonly<Record<number, number | string | Buffer>>): Buffer {
  const writer = new BinaryWriter();
  for (const [number, value] of Object.entries(fields)) {
    if (typeof value === 'number') writer.uint32(Number(number) << 3).uint32(value);
    else writer.uint32((Number(number) << 3) | 2).bytes(Buffer.from(value));
  }
  return writer.finish();
}

/** A Deployment of a later Kubernetes, which has a field 99 in each of its parts. */
function deployment([generation = 0, replicas = 0, unknown = 0]: readonly number[]): KeyValue {
  const raw = message({
    1: message({ 1: 'web', 5: 'uid', 7: generation, 99: 1 }),
    2: message({ 1: replicas, 99: unknown }),
    3: message({ 99: generation }),
  });
  const envelope = message({ 1: message({ 1: 'apps/v1', 2: 'Deployment' }), 2: raw });
  return KeyValue.decode(message({ 1: key, 5: Buffer.concat([Buffer.from('k8s\0'), envelope]) }));
}

const decoded = (value: unknown) =>
  Buffer.isBuffer(value) ? decodeValue(key, value)?.object : value;

it('an update keeps the unknown fields of the earlier spec and of the present status', () => {
  const stored = (...numbers: number[]) => storedObject(ID, deployment(numbers), 0, {});
  expect(decoded(directUpdate(stored(1, 3, 7), stored(2, 4, 8), {}))).toMatchObject({
    metadata: { generation: 3, 99: 1 },
    spec: { replicas: 3, 99: 7 },
    status: { 99: 2 },
  });
});

it('a merge keeps a later change of an unknown field, and does not guess how to encode one', () => {
  const merged = (after: number[]) =>
    mergeObjects(mapVersions([[1, 3, 7], after, [3, 4, 8]], deployment), {});
  expect(decoded(merged([2, 4, 7])?.value)).toMatchObject({ spec: { replicas: 3, 99: 8 } });
  expect(merged([2, 3, 8])).toBeUndefined();
});
