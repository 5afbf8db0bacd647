/*
 * Reads and compares the versions of etcd. A text that is no version, such as an empty one or
 * `not_decided`, passes none of the tests here, so `!isAtLeast(…)` includes the unknown versions.
 */

/** A version of etcd, of a cluster or of a storage schema. */
export interface Release {
  readonly major: number;
  readonly minor: number;
  /** Undefined if the version names a whole series, as `3.5` does. */
  readonly patch?: number | undefined;
}

/** The name of a series of releases, such as `3.5`. */
type Series = `${number}.${number}`;

const NUMBERS = /^(\d+)\.(\d+)(?:\.(\d+))?/;
/** The limit on digits keeps a number that a peer or a client has sent exact. */
const SEMANTIC_VERSION = /^\d{1,4}\.\d{1,4}\.\d+(?:-[\w.-]*)?(?:\+[\w.-]*)?$/;

/**
 * Reads the numbers with which a version begins: `3.5`, `3.5.21` or `3.7.0-alpha.0`. As in etcd, a
 * leading `v` belongs to a tag, and makes the text no version.
 */
export function parseRelease(version: string | undefined): Release | undefined {
  const [, major, minor, patch] = NUMBERS.exec(version ?? '') ?? [];
  if (major === undefined) return undefined;
  return { major: Number(major), minor: Number(minor), patch: patch ? Number(patch) : undefined };
}

/** Like {@link parseRelease}, but only for a whole semantic version, which members demand. */
export function parseFullRelease(version: string | undefined): Release | undefined {
  return SEMANTIC_VERSION.test(version ?? '') ? parseRelease(version) : undefined;
}

/** Orders releases by their series, oldest first. The patch does not count. */
export function compareReleases(left: Release, right: Release): number {
  return left.major - right.major || left.minor - right.minor;
}

/** Whether a version is known to be of a series, or of a later one. */
export function isAtLeast(version: string | undefined, series: Series): boolean {
  return compareVersions(version, series) >= 0;
}

/** Whether a version is known to be of the series `first`, or of a later one up to `last`. */
export function isOfSeries(version: string | undefined, first: Series, last = first): boolean {
  return isAtLeast(version, first) && compareVersions(version, last) <= 0;
}

/** Like {@link compareReleases}. Returns NaN, which fails every comparison, if one is unknown. */
export function compareVersions(left: string | undefined, right: string | undefined): number {
  const [one, other] = [parseRelease(left), parseRelease(right)];
  return one && other ? compareReleases(one, other) : Number.NaN;
}

/** Returns the 5 of `3.5.21`, or NaN, which fails every comparison, if the version is unknown. */
export function minorOf(version: string | undefined): number {
  return parseRelease(version)?.minor ?? Number.NaN;
}

/** Formats a release as `major.minor`. */
export function seriesText({ major, minor }: Release): string {
  return `${major}.${minor}`;
}

/** Formats a release as `major.minor.0`, the form of the versions of clusters and schemas. */
export function versionText(release: Release): string {
  return `${seriesText(release)}.0`;
}

/** Shortens a cluster version to `major.minor`, as etcd shows it. Any other text stays. */
export function shortVersion(version: string): string {
  const release = parseFullRelease(version);
  return release === undefined ? version : seriesText(release);
}
