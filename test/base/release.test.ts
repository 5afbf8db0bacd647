import { describe, expect, it } from 'vitest';
import {
  compareVersions,
  isAtLeast,
  isOfSeries,
  minorOf,
  parseFullRelease,
  parseRelease,
  shortVersion,
} from '../../src/base/release.js';
import {
  endSignalOf,
  keepsCompactedDeletions,
  reportsProgressInOrder,
} from '../../src/client/feed/releases.js';
import { parseVersion } from '../../src/server/peers/peer-version.js';

it.each([
  ['3.4.0-pre', 3, 4, 0],
  ['3.7.0-alpha.0', 3, 7, 0],
  ['3.5.13-k3s1', 3, 5, 13],
  ['3.5.21+git', 3, 5, 21],
  ['3.10.2', 3, 10, 2],
])('%s is a full release', (text, major, minor, patch) => {
  expect(parseRelease(text)).toEqual({ major, minor, patch });
  expect(parseFullRelease(text)).toEqual({ major, minor, patch });
  expect(shortVersion(text)).toBe(`${major}.${minor}`);
});

it.each(['3.10', '3.10.x', '3.10.0.1', '3.10.0 ', '3.10.0-a b'])(
  '"%s" has only a series',
  (text) => {
    expect(minorOf(text)).toBe(10);
    expect(parseFullRelease(text)).toBeUndefined();
    expect(shortVersion(text)).toBe(text);
  },
);

it('orders series by their numbers', () => {
  const ordered = ['2.3.8', '3.0.0', '3.4.0-pre', '3.5', '3.7.0-alpha.0', '3.10', '4.0.0'];
  expect(ordered.toReversed().sort(compareVersions)).toEqual(ordered);
  expect(ordered.filter((each) => isAtLeast(each, '3.7'))).toEqual(ordered.slice(4));
  expect(ordered.filter((each) => isOfSeries(each, '3.0', '3.5'))).toEqual(ordered.slice(1, 4));
  expect(ordered.filter((each) => isOfSeries(each, '3.1'))).toEqual([]);
  expect(compareVersions('3.5.0', '3.5.21')).toBe(0);
});

describe.each(['', 'not_decided', 'v3.5.21', '3', '3.', 'etcd'])('"%s"', (text) => {
  it('is no version, and neither old nor new', () => {
    expect(parseRelease(text)).toBeUndefined();
    expect([isAtLeast(text, '0.0'), isOfSeries(text, '0.0', '9.9')]).toEqual([false, false]);
    expect([minorOf(text), compareVersions('3.5', text)]).toEqual([Number.NaN, Number.NaN]);
    expect(shortVersion(text)).toBe(text);
  });

  it('is a server whose watches are not trusted', () => {
    expect([reportsProgressInOrder(text), keepsCompactedDeletions(text)]).toEqual([false, false]);
    expect(endSignalOf(text)).toBe('none');
  });

  it('is refused as the version of a peer, unless it is empty', () => {
    expect(parseVersion(text)?.major).toBe(text === '' ? 2 : undefined);
  });
});

it.each([
  ['3.1.20', 'none'],
  ['3.4.0-pre', 'short-batch'],
  ['3.4.24', 'short-batch'],
  ['3.4.25', 'progress'],
  ['3.5', 'none'],
  ['3.5.7', 'short-batch'],
  ['3.5.13-k3s1', 'progress'],
  ['3.7.0-alpha.0', 'progress'],
  ['3.10.0', 'progress'],
])('the old events of %s end with %s', (version, signal) => {
  expect(endSignalOf(version)).toBe(signal);
});
