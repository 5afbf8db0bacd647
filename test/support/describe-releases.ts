import { describe } from 'vitest';
import {
  hasRealEtcd,
  MAIN_RELEASE,
  type RealMinor,
  type RealRelease,
  realRelease,
} from './real-programs.js';
import { outermost } from './scale.js';

/** A minor version of etcd, or the release of the tests that name none. */
export type WantedRelease = RealMinor | 'main';

export const ALL_RELEASES: readonly WantedRelease[] = ['main', 6, 5, 4];

/**
 * Defines a suite for each of some releases of etcd. It is skipped if its release is missing. Only the
 * full run takes those between the first and the last.
 */
export function describeReleases(
  title: string,
  wanted: readonly WantedRelease[],
  define: (release: RealRelease) => void,
): void {
  const minors = new Set(
    outermost(wanted).map((each) => (each === 'main' ? MAIN_RELEASE.minor : each)),
  );
  for (const minor of minors) {
    const release = minor === MAIN_RELEASE.minor ? MAIN_RELEASE : realRelease(minor as RealMinor);
    describe.skipIf(!hasRealEtcd || release === undefined)(`${title} (etcd 3.${minor})`, () =>
      define(release ?? MAIN_RELEASE),
    );
  }
}
