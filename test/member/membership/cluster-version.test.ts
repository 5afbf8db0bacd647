import { describe, expect, it } from 'vitest';
import {
  clusterVersionRefusal,
  isDowngraded,
  nextClusterVersion,
} from '../../../src/member/membership/cluster-version.js';

describe('the next cluster version', () => {
  // The expected results are those of etcd (etcd: server/etcdserver/version/monitor.go).
  it.each([
    [undefined, ['3.6.1', '3.5.30'], '3.5.0'],
    [undefined, ['3.6.1', 'nonsense'], '3.0.0'],
    [undefined, ['3.6.1', undefined], '3.0.0'],
    [undefined, ['3.4.23'], '3.4.0'],
    ['3.6.0', ['3.5.1', '3.6.1'], undefined],
    ['3.5.0', ['3.6.0', '3.6.9'], '3.6.0'],
    ['3.5.0', ['3.6.0', undefined], undefined],
    ['3.0.0', ['3.4.23', '3.10.0'], '3.4.0'],
    ['3.7.0', ['3.7.1'], undefined],
    ['3.9.0', ['3.10.0', '3.11.2'], '3.10.0'],
    ['3.9.0', ['4.0.0', '3.10.0'], '3.10.0'],
    ['3.9.0', ['4.0.0'], undefined],
  ])('for cluster version %s and member versions %j is %s', (current, members, next) => {
    expect(nextClusterVersion(current, members)).toBe(next);
  });

  it.each([
    // The expected results are those of etcd (etcd: server/etcdserver/version/monitor.go).
    ['3.6.0', ['3.6.1', '3.6.2'], '3.5.0', '3.5.0'],
    ['3.7.0', ['3.7.1', '3.7.1'], '3.6.0', '3.6.0'],
    ['3.6.0', ['3.7.1', '3.6.9'], '3.6.0', undefined],
    ['3.7.0', ['3.7.1', undefined], '3.6.0', undefined],
    [undefined, ['3.7.1'], '3.6.0', '3.7.0'],
  ])(
    'for cluster version %s, member versions %j and downgrade target %s is %s',
    (current, members, to, next) => {
      expect(nextClusterVersion(current, members, to)).toBe(next);
    },
  );

  it.each([
    ['3.5.0', ['3.6.1'], '3.4.0'],
    ['3.6.0', ['3.6.1'], '3.4.0'],
    ['3.6.0', ['3.6.1'], '3.7.0'],
    ['3.6.0', ['3.6.1'], 'nonsense'],
  ])(
    'for cluster version %s and member versions %j refuses a downgrade to %s',
    (current, members, to) => {
      expect(() => nextClusterVersion(current, members, to)).toThrow('invalid downgrade target');
    },
  );

  it('ends a downgrade once all members are known to run the target release', () => {
    expect(isDowngraded(['3.6.1', '3.6.9'], '3.6.0')).toBe(true);
    expect(isDowngraded(['3.6.1', '3.7.1'], '3.6.0')).toBe(false);
    expect(isDowngraded(['3.6.1', undefined], '3.6.0')).toBe(false);
  });

  it('must not be higher than this release', () => {
    expect(clusterVersionRefusal('3.8.0')).toContain(
      'invalid downgrade; server version is lower than determined cluster version',
    );
    expect(clusterVersionRefusal('3.7.0')).toBeUndefined();
    expect(clusterVersionRefusal(undefined)).toBeUndefined();
  });

  it('is computed only from full release numbers, which may have a suffix', () => {
    expect(nextClusterVersion(undefined, ['3.6.0-rc.1'])).toBe('3.6.0');
    for (const version of ['3.6', 'v3.6.0', 'not_decided', '', undefined]) {
      expect(nextClusterVersion(undefined, [version])).toBe('3.0.0');
    }
  });
});
