import { describe, expect, it } from 'vitest';
import { Cluster } from '../../../src/member/membership/cluster.js';
import {
  decodeDowngrade,
  encodeDowngrade,
  parseDowngradeTarget,
  refusalToDowngrade,
} from '../../../src/member/membership/downgrade.js';
import { isEtcdError } from '../../../src/protocol/proto/errors.js';
import { clusterOf, member } from './support.js';

describe('a downgrade', () => {
  it('is stored in the format of etcd', () => {
    expect(encodeDowngrade('3.6.0')).toBe('{"target-version":"3.6.0","enabled":true}');
    expect(encodeDowngrade(undefined)).toBe('{"target-version":"","enabled":false}');
    expect(decodeDowngrade(encodeDowngrade('3.6.0'))).toBe('3.6.0');
    expect(decodeDowngrade(encodeDowngrade(undefined))).toBeUndefined();
    expect(decodeDowngrade('null')).toBeUndefined();
  });

  it('survives a restart', () => {
    const { cluster, backend } = clusterOf([member(1n)]);
    cluster.setDowngrade('3.6.0');
    const again = new Cluster(1000n, 1n, backend);
    again.restore();
    expect(again.downgradeTarget).toBe('3.6.0');
    again.setDowngrade(undefined);
    cluster.restore();
    expect(cluster.downgradeTarget).toBeUndefined();
  });

  it.each(['3.6', '3.6.0', '3.6.1', '3.6.2-rc.1'])('accepts the target %s', (text) => {
    expect(parseDowngradeTarget(text)).toBe('3.6.0');
  });

  it.each(['', '3', 'v3.6', '3.6.', '3.6.x', '3.6-rc', '3.6.1.2'])(
    'refuses %j, which is not a version',
    (text) => {
      try {
        parseDowngradeTarget(text);
        expect.unreachable();
      } catch (error) {
        expect(isEtcdError(error, 'WrongDowngradeVersionFormat')).toBe(true);
      }
    },
  );

  it.each([
    [undefined, undefined, '3.6.0', 'ClusterVersionUnavailable'],
    ['3.7.0', undefined, '3.6.0', undefined],
    ['3.7.0', undefined, '3.5.0', 'InvalidDowngradeTargetVersion'],
    ['3.7.0', undefined, '3.7.0', 'InvalidDowngradeTargetVersion'],
    ['3.7.0', '3.6.0', '3.5.0', 'InvalidDowngradeTargetVersion'],
    ['3.7.0', '3.6.0', '3.6.0', 'DowngradeInProcess'],
    ['3.5.0', undefined, '3.4.0', undefined],
    ['3.4.0', undefined, '3.3.0', 'NotCapable'],
  ] as const)(
    'from %s, with a downgrade to %s under way, to %s: %s',
    (version, under, to, refusal) => {
      const { cluster } = clusterOf([member(1n)]);
      if (version !== undefined) cluster.setVersion(version);
      cluster.setDowngrade(under);
      expect(refusalToDowngrade(cluster, to)).toBe(refusal);
    },
  );
});
