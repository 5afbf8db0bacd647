import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { summaryOf, ttlText } from '../../../src/tools/read/leases/lease-groups.js';
import {
  NO_KEYS,
  type SurveyedLease,
  withKey,
} from '../../../src/tools/read/leases/lease-survey.js';

function lease(
  ttlSeconds: number | null,
  keys: readonly string[],
  grantor?: string,
): SurveyedLease {
  return { id: 0n, ttlSeconds, grantor, ...keys.reduce(withKey, NO_KEYS) };
}

const some = (count: number, make: (at: number) => SurveyedLease) =>
  Array.from({ length: count }, (_, at) => make(at));

function rowsOf(...leases: SurveyedLease[][]): string[] {
  const { groups } = summaryOf({ leases: leases.flat(), weight: 1 });
  return groups.map((each) =>
    `${each.leases} ${ttlText(each.ttl)} ${each.keys} ${each.prefix}`.trim(),
  );
}

it('a program has one row although each of its leases has a directory of its own', () => {
  const locks = some(300, (at) => lease(60, [`/app/locks/job-${at}/holder`]));
  const sessions = some(100, (at) => lease(60, [`/app/sessions/${at}`]));
  expect(rowsOf(locks, sessions)).toEqual(['300 1m 300 /app/locks/', '100 1m 100 /app/sessions/']);
});

it('a program has one row although each of its leases has a TTL of its own', () => {
  const computed = some(601, (at) => lease(3000 + at, []));
  const fixed = some(200, () => lease(10, []));
  expect(rowsOf(computed, fixed, [lease(null, [])])).toEqual([
    '601 50m to 1h 0',
    '200 10s 0',
    '1 unknown 0',
  ]);
});

it('every lease and every key is in exactly one row, below its prefix', async () => {
  const key = fc.string({ unit: fc.constantFrom('a', 'b', '/'), maxLength: 6 });
  const one = fc.tuple(
    fc.nat(12),
    fc.array(key, { maxLength: 3 }),
    fc.constantFrom('a', '', undefined),
  );
  const check = fc.property(fc.array(one, { maxLength: 60, size: 'max' }), (all) => {
    const { groups } = summaryOf({ leases: all.map((each) => lease(...each)), weight: 1 });
    const keys = all.flatMap(([, each]) => each);
    expect(groups.reduce((sum, each) => sum + each.leases, 0)).toBe(all.length);
    expect(groups.reduce((sum, each) => sum + each.keys, 0)).toBe(keys.length);
    for (const { keys: count, prefix } of groups)
      expect(keys.filter((each) => each.startsWith(prefix)).length).toBeGreaterThanOrEqual(count);
  });
  await fc.assert(check, { seed: 1 });
});
