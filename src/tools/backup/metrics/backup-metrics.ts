import type { Gauge } from '../../../base/metrics.js';
import type { Period } from '../../../base/period.js';
import type { BackupStore } from '../../stores/store.js';
import { readCatalog } from '../catalog.js';
import { hasPassedDrill, lastDrillOf, type Manifest, problemOf } from '../manifest.js';

/*
 * The Prometheus gauges `etcdkit_backup_*`, with which operators alert on failed or missing
 * backups. A server that makes its own backups exports them, and the commands write them to a file
 * (`metrics-file.ts`). A *drill* is a trial restore (`drill.ts`).
 */

const METRIC_PREFIX = 'etcdkit_backup_';
/** Number of recent backups that are searched for the last drill. */
const MAX_MANIFESTS = 100;

/**
 * Creates gauges, which here have no labels. `with()` returns the gauge to set. Until it is first
 * called, the gauge has no value and is not exported.
 */
export interface GaugeRegistry {
  labelledGauge(name: string, help: string): { with(): Gauge };
}

/**
 * What an outcome is about. `verify` is a drill of `backup verify`, which alone proves a decryption
 * key. It counts as a `drill` too, but those of new backups must not hide its failure.
 */
export type OutcomeKind = keyof typeof NOUNS;

const NOUNS = {
  backup: 'backup',
  drill: 'drill',
  verify: 'drill of backup verify',
  follow: 'attempt to store changes',
};

/** The outcome of a backup, or of a drill. */
export interface Outcome {
  /** When the backup or drill ended, in milliseconds since the Unix epoch. */
  readonly endedAt: number;
  readonly isSuccess: boolean;
  readonly durationMillis: number | undefined;
  /** Size of the backup's file; undefined if there is no file. */
  readonly bytes: number | undefined;
  /** Only for a new backup: whether its cluster seems to have come back empty. */
  readonly isReset?: boolean | undefined;
  /** Only for a backup whose job drills it. */
  readonly drill?: Outcome | undefined;
}

/** Gauges for the last backup, or for the last drill. */
export class OutcomeGauges {
  readonly #gauges: Readonly<Record<keyof typeof HELP, { with(): Gauge }>>;

  constructor(registry: GaugeRegistry, what: OutcomeKind) {
    const prefix = METRIC_PREFIX + (what === 'backup' ? '' : `${what}_`);
    const gauge = (name: keyof typeof HELP) =>
      registry.labelledGauge(prefix + name, HELP[name].replace('%', NOUNS[what]));
    this.#gauges = {
      last_timestamp_seconds: gauge('last_timestamp_seconds'),
      last_success_timestamp_seconds: gauge('last_success_timestamp_seconds'),
      last_succeeded: gauge('last_succeeded'),
      last_duration_seconds: gauge('last_duration_seconds'),
      last_size_bytes: gauge('last_size_bytes'),
      cluster_reset: gauge('cluster_reset'),
    };
  }

  record({ endedAt, isSuccess, durationMillis, bytes, isReset }: Outcome): void {
    const gauges = this.#gauges;
    gauges.last_timestamp_seconds.with().set(endedAt / 1000);
    gauges.last_succeeded.with().set(isSuccess ? 1 : 0);
    // Calling `with()` after a failure too makes this gauge appear, with the value 0 until the
    // first success. An alert on the age of the last success then fires, which it would not for a
    // missing gauge.
    const lastSuccess = gauges.last_success_timestamp_seconds.with();
    if (isSuccess) lastSuccess.set(endedAt / 1000);
    if (durationMillis !== undefined) {
      gauges.last_duration_seconds.with().set(durationMillis / 1000);
    }
    if (bytes !== undefined) gauges.last_size_bytes.with().set(bytes);
    if (isReset !== undefined) gauges.cluster_reset.with().set(Number(isReset));
  }
}

/** Gauges for the start and the end of the latest period of which every state can be restored. */
export class RestorableGauges {
  readonly #from: { with(): Gauge };
  readonly #until: { with(): Gauge };

  constructor(registry: GaugeRegistry) {
    const gauge = (name: string, help: string) =>
      registry.labelledGauge(`${METRIC_PREFIX}${name}`, help);
    this.#from = gauge(
      'restorable_from_timestamp_seconds',
      'Since when every state can be restored; 0 if none can.',
    );
    this.#until = gauge(
      'restorable_until_timestamp_seconds',
      'Time of the newest state that can be restored; 0 if none can.',
    );
  }

  record({ fromMillis, untilMillis }: Period): void {
    this.#from.with().set(fromMillis / 1000);
    this.#until.with().set(untilMillis / 1000);
  }
}

/** Returns what {@link RestorableGauges} show for the `unbrokenSpans` of a store. */
export function restorablePeriod(spans: readonly Period[]): Period {
  return { fromMillis: spans[0]?.fromMillis ?? 0, untilMillis: spans.at(-1)?.untilMillis ?? 0 };
}

const HELP = {
  last_timestamp_seconds: 'When the last % ended, successful or not.',
  last_success_timestamp_seconds: 'When the last successful % ended.',
  last_succeeded: 'Whether the last % was successful (1) or failed (0).',
  last_duration_seconds: 'How long the last % took.',
  last_size_bytes: 'Size of the file of the last %.',
  cluster_reset: 'Whether the last % was of a cluster that seems to have come back empty (1).',
};

/**
 * Returns the outcome that a manifest describes.
 * @param isDrilled whether the backup counts only if it has passed a drill
 */
export function backupOutcome(manifest: Manifest, isDrilled: boolean): Outcome {
  const { startedAt, durationMillis, file, doubt, verification } = manifest;
  const endedAt = Date.parse(startedAt) + durationMillis;
  const outcome = { endedAt, isSuccess: doubt === undefined, durationMillis, bytes: file.bytes };
  if (!isDrilled || lastDrillOf(manifest) === undefined) return outcome;
  const isSuccess = outcome.isSuccess && hasPassedDrill(manifest);
  // The drill has the time of its backup. A later one tells the alerts that the cluster was not
  // reset, which this drill does not check.
  const drill = { ...outcome, isSuccess, durationMillis: verification.drillMillis };
  return { ...outcome, isSuccess, drill };
}

/**
 * Finds the latest backup that was drilled, and returns the outcome of its last drill. Looks only
 * at the latest {@link MAX_MANIFESTS} backups; returns undefined if none of them was drilled.
 * @throws StoreError
 */
export async function lastDrill(store: BackupStore): Promise<Outcome | undefined> {
  for (const { manifest } of (await readCatalog(store, { limit: MAX_MANIFESTS })).toReversed()) {
    if (manifest instanceof Error) continue;
    const { changes_problem, drillMillis } = manifest.verification;
    const { at, reason } = lastDrillOf(manifest) ?? {};
    if (at === undefined) continue;
    return {
      endedAt: Date.parse(at),
      isSuccess: (reason ?? problemOf(manifest) ?? changes_problem) === undefined,
      durationMillis: drillMillis,
      bytes: manifest.file.bytes,
    };
  }
  return undefined;
}
