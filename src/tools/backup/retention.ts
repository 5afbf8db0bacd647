import { type CatalogEntry, readCatalog } from './catalog.js';
import { backupsAroundChanges, historyChanges } from './history-change.js';
import { type Manifest, ManifestError, problemOf } from './manifest.js';
import { chainOf } from './segments/chain.js';
import { parseSegment } from './segments/segment.js';
import { type BackupStore, StoreError } from './store.js';

const MINUTE = 60 * 1000;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;
const WEEK = 7 * DAY;
/** Offset that makes weeks begin on Monday. The Unix epoch was a Thursday. */
const FIRST_MONDAY = 4 * DAY;

const UNITS: Readonly<Record<string, number>> = { m: MINUTE, h: HOUR, d: DAY, w: WEEK };

/** Keeps the latest backup in each of the last `count` intervals that have backups. */
export interface KeepRule {
  /** Returns the number of the interval that contains a time. */
  readonly intervalOf: (time: Date) => number;
  readonly count: number;
}

/**
 * Parses rules such as `10m:12,1h:24,1M:24`: each has an interval length and the number of
 * intervals to keep. The units are m (minutes), h, d, w, M (months) and y. Returns undefined if the
 * text is invalid.
 */
export function parseKeepRules(text: string): readonly KeepRule[] | undefined {
  const rules: KeepRule[] = [];
  for (const part of text.split(',')) {
    const [, length, unit = '', count] = /^(\d{1,6})([mhdwMy]):(\d{1,6})$/.exec(part.trim()) ?? [];
    const rule = { intervalOf: intervals(Number(length), unit), count: Number(count) };
    if (!(Number(length) > 0 && rule.count > 0)) return undefined;
    rules.push(rule);
  }
  return rules;
}

function intervals(length: number, unit: string): KeepRule['intervalOf'] {
  if (unit === 'y') return (time) => Math.floor(time.getUTCFullYear() / length);
  if (unit === 'M') {
    return (time) => Math.floor((12 * time.getUTCFullYear() + time.getUTCMonth()) / length);
  }
  const offset = unit === 'w' ? FIRST_MONDAY : 0;
  const millis = length * (UNITS[unit] ?? MINUTE);
  return (time) => Math.floor((time.getTime() - offset) / millis);
}

/**
 * Returns the backups that no rule keeps, oldest first. The result depends only on the times of the
 * backups, not on the current time, so neither a pause in backups nor a wrong clock removes them
 * all. These backups are always kept: the latest, the latest verified, the latest drilled, and
 * every backup with a known problem. A backup with a problem does not count toward a rule.
 * @param catalog all backups of one cluster, oldest first
 */
export function expiredBackups(
  catalog: readonly CatalogEntry[],
  rules: readonly KeepRule[],
): readonly Manifest[] {
  const manifests = catalog.flatMap(({ manifest }) =>
    manifest instanceof ManifestError || problemOf(manifest) !== undefined ? [] : [manifest],
  );
  const kept = new Set([
    manifests.at(-1),
    manifests.findLast(({ verification }) => verification.verifiedAt !== undefined),
    manifests.findLast(({ verification }) => verification.drilledAt !== undefined),
  ]);
  for (const { intervalOf, count } of rules) {
    const covered = new Set<number>();
    for (const manifest of manifests.toReversed()) {
      const interval = intervalOf(new Date(manifest.startedAt));
      if (covered.has(interval)) continue;
      if (covered.size === count) break;
      covered.add(interval);
      kept.add(manifest);
    }
  }
  return manifests.filter((manifest) => !kept.has(manifest));
}

/**
 * Removes the backups that no rule keeps, except the one that `backup follow` extends and those
 * that have what the cluster has lost. Returns the removed backups.
 * @param latest the backup that was just made. It stays, even if the clock went back
 * @throws StoreError, also if the store does not have the new backup or a later one
 */
export async function removeExpired(
  store: BackupStore,
  rules: readonly KeepRule[],
  latest: Manifest,
): Promise<readonly Manifest[]> {
  const ofCluster = (await readCatalog(store)).filter(
    ({ manifest }) => manifest instanceof ManifestError || manifest.clusterId === latest.clusterId,
  );
  // Another process may already have replaced the new backup with a later one.
  const hasNewBackup = ofCluster.some(
    ({ name, manifest }) =>
      name >= latest.name && !(manifest instanceof ManifestError) && !problemOf(manifest),
  );
  if (!hasNewBackup) {
    const message = `${store.locate(latest.file.name)} is missing or damaged, so no old backup was removed`;
    throw new StoreError(message, undefined);
  }
  const names = new Set(ofCluster.map(({ name }) => name));
  // Keep the backup that `backup follow` extends: its segments may have changes that the new backup
  // lacks.
  const segments = (await store.list()).flatMap((file) => parseSegment(file) ?? []);
  const followed = segments.findLast(({ backup }) => names.has(backup))?.backup;
  const chains = ofCluster.flatMap(({ manifest }) =>
    manifest instanceof ManifestError ? [] : [chainOf(manifest, segments)],
  );
  const kept = new Set([latest.name, followed, ...backupsAroundChanges(historyChanges(chains))]);
  // Keep backups with a later revision. They have data that the cluster has since lost, for example
  // because it was restarted with an empty data directory. A backup without keys displaces only
  // others without keys.
  const expired = expiredBackups(ofCluster, rules).filter(
    ({ name, revision, keys }) =>
      !kept.has(name) && revision <= latest.revision && (latest.keys > 0 || keys === 0),
  );
  for (const { name } of expired) await store.removeBackup(name);
  return expired;
}
