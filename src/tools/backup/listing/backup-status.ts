import { counted } from '../../../base/counted.js';
import { errorMessage } from '../../../base/errors.js';
import { isoText, lengthText } from '../../../base/period.js';
import { shownLocation } from '../../../base/url-secrets.js';
import { isUrl } from '../../stores/open-store.js';
import { clockWarning, type Inventory, lastDoubtWarning } from '../inventory.js';
import { lastDrillOf, problemOf, type Verification } from '../manifest.js';
import { inventoryWithin } from '../stores/inventory-within.js';
import { looksReset } from '../timelines/reset.js';

/*
 * Says what the backups of a context can recover, and how their last drill went, for `doctor` and
 * the web UI. Only the manifests are read, so no decryption key is needed. Faults of the backups are
 * notes, because the cluster is healthy in spite of them. A loss of its data is a verdict.
 */

/** A bucket that does not answer must not hold up the diagnosis of an outage. */
const MAX_WAIT_MILLIS = 15_000;

/** A drill of the context's backups has found that the cluster came back empty. */
export interface DrilledReset {
  /** Without the options of its URL, which may have a secret. */
  readonly store: string;
  /** Whether the context names no other store. */
  readonly isOnlyStore: boolean;
  readonly at: string;
  readonly reason: string;
}

export interface BackupStatus {
  /** Sentences about each store, without their full stops. */
  readonly notes: readonly string[];
  readonly resets: readonly DrilledReset[];
}

/** @param clusterId of the examined cluster, if it is known */
export async function backupStatus(
  locations: readonly string[],
  clusterId: string | undefined,
): Promise<BackupStatus> {
  const all = await Promise.all(locations.map((location) => storeStatus(location, clusterId)));
  const isOnlyStore = locations.length === 1;
  return {
    notes: all.flatMap(({ notes }) => notes),
    resets: all.flatMap(({ reset }) => (reset ? { ...reset, isOnlyStore } : [])),
  };
}

async function storeStatus(
  location: string,
  clusterId: string | undefined,
): Promise<{ notes: string[]; reset?: Omit<DrilledReset, 'isOnlyStore'> | undefined }> {
  const place = isUrl(location) ? shownLocation(location) : location;
  try {
    const inventory = await inventoryWithin(location, MAX_WAIT_MILLIS);
    if (inventory.entries.length === 0) return { notes: [`There are no backups in ${place}`] };
    const state = [
      `The backups in ${place} ${periodText(inventory)}`,
      ...caveats(inventory, clusterId),
    ];
    const failure = drilledReset(inventory, clusterId);
    return {
      notes: [state.join('; '), drillText(inventory)],
      reset: failure && { store: place, at: failure.at, reason: failure.reason },
    };
  } catch (error) {
    return { notes: [`The backups in ${place} cannot be read: ${errorMessage(error)}`] };
  }
}

/** Manifests alone only suggest a reset. It counts from a drill until it is accepted or undone. */
function drilledReset(
  { timelines }: Inventory,
  clusterId: string | undefined,
): Verification['drill_failure'] {
  const latest = timelines.at(-1);
  if (latest === undefined || !looksReset(timelines, latest)) return undefined;
  return latest.chains.findLast(
    ({ manifest }) =>
      manifest.clusterId === clusterId && manifest.verification.drill_failure?.is_reset,
  )?.manifest.verification.drill_failure;
}

function periodText({ spans, nowMillis }: Inventory): string {
  const newest = spans.at(-1);
  if (newest === undefined) return 'have no recoverable state';
  const { fromMillis, untilMillis, untimed } = newest;
  const until = timeWithAge(untilMillis, nowMillis);
  const period =
    fromMillis >= untilMillis ? `as of ${until}` : `from ${isoText(fromMillis)} until ${until}`;
  const precision = untimed.length === 0 ? '' : ', in part only by revision';
  const earlier =
    spans.length === 1 ? '' : `, and in ${counted(spans.length - 1, 'earlier period')}`;
  return `are recoverable ${period}${precision}${earlier}`;
}

function caveats(inventory: Inventory, clusterId: string | undefined): string[] {
  const { entries, chains, timelines } = inventory;
  const found: string[] = [];
  const latestId = chains.at(-1)?.manifest.clusterId;
  if (clusterId !== undefined && latestId !== undefined && latestId !== clusterId) {
    found.push(`the latest has the cluster id ${latestId}, but this cluster has ${clusterId}`);
  }
  const timeline = timelines.at(-1);
  if (timeline !== undefined && looksReset(timelines, timeline)) {
    found.push(
      'the latest may be from a cluster that came back empty, which "backup verify" checks',
    );
  }
  const damaged = entries.filter(
    ({ manifest }) =>
      manifest instanceof Error || (problemOf(manifest) ?? manifest.verification.changes_problem),
  );
  if (damaged.length > 0)
    found.push(`${counted(damaged.length, 'backup is', 'backups are')} damaged or unreadable`);
  return found.concat(lastDoubtWarning(inventory) ?? [], clockWarning(inventory) ?? []);
}

function drillText({ chains, nowMillis }: Inventory): string {
  const drills = chains.flatMap(({ manifest }) => {
    const { at, reason } = lastDrillOf(manifest) ?? {};
    return at === undefined ? [] : [{ manifest, reason, millis: Date.parse(at) }];
  });
  const last = drills.sort((a, b) => a.millis - b.millis).at(-1);
  if (last === undefined) return 'No drill is recorded for them; "backup verify --drill" runs one';
  const { problem, changes_problem, before_encryption } = last.manifest.verification;
  const drill = `Their last recorded drill, at ${timeWithAge(last.millis, nowMillis)},`;
  if (last.reason !== undefined) return `${drill} failed: ${last.reason}`;
  const damage = problem ?? changes_problem;
  const limit = before_encryption ? ', but did not use the decryption key' : '';
  return damage === undefined
    ? `${drill} passed${limit}`
    : `${drill} tested a backup that is damaged: ${damage}`;
}

function timeWithAge(millis: number, nowMillis: number): string {
  return `${isoText(millis)} (${lengthText(Math.max(0, nowMillis - millis))} ago)`;
}
