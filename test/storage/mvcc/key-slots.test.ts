import { expect, it } from 'vitest';
import { KeySlots } from '../../../src/storage/mvcc/key-slots.js';

function fill(slots: KeySlots, count: number) {
  const hashes = Array.from({ length: count }, (_, i) => {
    const key = Buffer.from(`/registry/pods/default/pod-${i}`);
    return KeySlots.hash(key, 0, key.length);
  });
  for (const [i, hash] of hashes.entries()) slots.set(hash, i + 1);
  return hashes.map((hash, i) => slots.position(slots.find(hash)) === i + 1);
}

it('loses hardly any key as long as it may grow', () => {
  const lost = fill(new KeySlots(), 130_000).filter((isFound) => !isFound);
  expect(lost.length).toBeLessThan(130);
});

it('keeps the newest keys when it is full', () => {
  const slots = new KeySlots();
  slots.maxBytes = 0;
  const found = fill(slots, 10_000);
  expect(found.slice(-100)).not.toContain(false);
  expect(found.slice(0, 100)).not.toContain(true);
});
