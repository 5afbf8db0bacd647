/**
 * Finds the keys and prefixes that are written most. It reads the latest revisions instead of waiting
 * for new ones, so it also works when a full database refuses writes.
 */

import { groupedBy } from '../../../base/maps.js';
import { plainText, shownKey } from '../../../base/shown-key.js';
import { type ChangeSummary, describeChange } from '../../read/describe-change.js';
import type { ClusterSource } from '../../sources/cluster-source.js';
import { ALL_KEYS, type SourceChange } from '../../sources/source.js';
import { type MetricsWindow, total } from '../series/metrics.js';
import type { HotKey, RecentWrites } from '../write-facts.js';
import { bytesOf, writtenPrefixes } from './written-prefixes.js';

/** Bounds of the sample, so that it puts little load on the member. */
const MAX_REVISIONS = 1000;
const MAX_BYTES = 16 * 1024 * 1024;
/** etcd holds up writes while it loads old events, so a mass deletion must not be read again. */
const MAX_CHANGES = 20_000;
/** Each read covers this many times the revisions of the one before it. */
const GROWTH = 10;
/** A key is hot if it has this many writes, and this share of the revisions or of their bytes. */
const HOT = { writes: 5, share: 0.05 };
const MAX_HOT_KEYS = 3;
const MAX_FIELDS = 3;
/** This many of a hot key's latest values are decoded and compared. */
const COMPARED_VALUES = 9;

const REVISION_METRIC = 'etcd_debugging_mvcc_current_revision';

type ChangeSource = Pick<ClusterSource, 'revisions' | 'changes'>;

/** The changes of the revisions from `after + 1` to `to`. */
interface Sample {
  readonly after: number;
  readonly to: number;
  readonly changes: readonly SourceChange[];
}

/** @param metrics those of the same member, just before; they give the rate of writes */
export async function recentWrites(
  source: ChangeSource,
  metrics: MetricsWindow | undefined,
): Promise<RecentWrites> {
  const sample = await readSample(source);
  const revisions = sample.to - sample.after;
  const bytes = bytesOf(sample.changes);
  const isHot = (ofKey: readonly SourceChange[]): boolean =>
    ofKey.length >= HOT.writes &&
    (ofKey.length >= HOT.share * revisions || bytesOf(ofKey) >= HOT.share * bytes);
  const byKey = groupedBy(sample.changes, ({ keyValue }) => keyValue.key.toString('latin1'));
  const hotKeys = [...byKey]
    .filter(([, ofKey]) => isHot(ofKey))
    .sort(([, a], [, b]) => bytesOf(b) - bytesOf(a))
    .slice(0, MAX_HOT_KEYS)
    .map(([name, ofKey]): HotKey => {
      const key = Buffer.from(name, 'latin1');
      return {
        key: shownKey(key),
        argument: plainText(key),
        writes: ofKey.length,
        bytes: bytesOf(ofKey),
        perSecond: metrics === undefined ? 0 : rateOf(ofKey, sample, metrics),
        ...patternOf(ofKey.slice(-COMPARED_VALUES)),
      };
    });
  return {
    revision: sample.to,
    revisions,
    bytes,
    hotKeys,
    prefixes: writtenPrefixes(sample.changes),
  };
}

/**
 * etcd loads all revisions that a watch asks for, however large they are. So the reads begin small,
 * and each one's size decides how many revisions the next may ask for.
 */
async function readSample(source: ChangeSource): Promise<Sample> {
  const { current: to, compacted } = await source.revisions();
  // Revision 1 is the empty store.
  const available = Math.min(to - Math.max(compacted, 1), MAX_REVISIONS);
  let sample: Sample = { after: to, to, changes: [] };
  let wanted = Math.min(GROWTH, available);
  while (wanted > 0) {
    const after = to - wanted;
    let changes: SourceChange[] = [];
    for await (const batch of source.changes({ range: ALL_KEYS, from: after + 1, to })) {
      changes = changes.concat(batch);
    }
    sample = { after, to, changes };
    const usedShare = Math.max(bytesOf(changes) / MAX_BYTES, changes.length / MAX_CHANGES);
    const fitting = Math.floor(wanted / usedShare);
    if (wanted === available || fitting < 2 * wanted) break;
    wanted = Math.min(GROWTH * wanted, fitting, available);
  }
  return sample;
}

/**
 * Multiplies the member's rate of revisions by the key's share of them. Only revisions since the
 * first sample of the metrics count, so that a loop which has ended has no rate.
 */
function rateOf(ofKey: readonly SourceChange[], sample: Sample, metrics: MetricsWindow): number {
  const first = total(metrics.first, REVISION_METRIC) ?? 0;
  const last = total(metrics.last, REVISION_METRIC) ?? 0;
  const after = Math.max(first, sample.after);
  const writes = ofKey.filter(({ keyValue }) => keyValue.modRevision > after).length;
  return writes === 0 ? 0 : ((last - first) / metrics.seconds) * (writes / (sample.to - after));
}

/** Compares consecutive values of one key, as `history` does. */
function patternOf(
  ofKey: readonly SourceChange[],
): Pick<HotKey, 'writers' | 'fields' | 'isFlapping'> {
  const summaries = ofKey.slice(1).map((change, before) => {
    const earlier = ofKey[before];
    const previous = earlier?.isDelete ? undefined : earlier?.keyValue;
    return describeChange({ ...change, previous }, {});
  });
  const isUsual = (count: number): boolean => count >= summaries.length / 2;
  const paths = summaries.flatMap(({ fields }) => fields.map(({ path }) => path));
  const usualPaths = [...new Set(paths)].filter(
    (path) => path !== '' && isUsual(paths.filter((other) => other === path).length),
  );
  return {
    writers: [...new Set(summaries.flatMap(({ manager }) => manager ?? []))].sort(),
    fields: usualPaths.slice(0, MAX_FIELDS),
    isFlapping: isUsual(summaries.filter((each, at) => reverts(each, summaries[at - 1])).length),
  };
}

function reverts(change: ChangeSummary, earlier: ChangeSummary | undefined): boolean {
  return change.fields.some(
    ({ path, before, after }) =>
      // Long and binary values are abbreviated, so different ones can look the same.
      before !== after &&
      earlier?.fields.some((field) => field.path === path && field.before === after),
  );
}
