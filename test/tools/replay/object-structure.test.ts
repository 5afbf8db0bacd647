import { expect, it } from 'vitest';
import { decodeValue } from '../../../src/tools/decoding/decode-value.js';
import { isWellFormedObject } from '../../../src/tools/replay/examination/object-structure.js';
import { kubernetesObjects } from '../../support/kubernetes-objects.js';
import { seededRandom } from '../../support/seeded-random.js';

it('accepts the objects of Kubernetes, and no changed one that the decoder calls damaged', () => {
  const random = seededRandom(1);
  const missed: string[] = [];
  let found = 0;
  for (const { kind, value } of kubernetesObjects()) {
    expect(isWellFormedObject(Buffer.from(value, 'base64')), kind).toBe(true);
    for (let round = 0; round < 15; round++) {
      const changed = Buffer.from(value, 'base64');
      const at = random.integer(changed.length);
      changed.writeUInt8(changed.readUInt8(at) ^ (1 << random.integer(8)), at);
      const damage = decodeValue(Buffer.from('/key'), changed)?.damage;
      if (damage === undefined) continue;
      if (isWellFormedObject(changed)) missed.push(`${kind}: ${damage}`);
      else found += 1;
    }
  }
  expect(missed).toEqual([]);
  expect(found).toBeGreaterThan(50);
});
