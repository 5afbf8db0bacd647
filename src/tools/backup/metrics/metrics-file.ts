import { LabelledFamily, NumberInstrument } from '../../../base/metrics/instruments.js';
import { metricsText } from '../../../base/metrics/text-format.js';
import type { Period } from '../../../base/period.js';
import { isErrno } from '../../../base/platform/errno.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import { readWhole, replaceFile } from '../../../base/platform/files/whole-file.js';
import {
  type GaugeRegistry,
  type Outcome,
  OutcomeGauges,
  type OutcomeKind,
  RestorableGauges,
} from './backup-metrics.js';

/*
 * Implements `--metrics-file`. The backup commands have no HTTP endpoint, so they write their
 * metrics to a file that the textfile collector of node_exporter publishes. Several commands can
 * share one file, because each reads it first and keeps the values that it does not set.
 */

/** The file is world-readable, because node_exporter may run as another user. */
const FILE_MODE = 0o644;
/** A larger file cannot have been written by etcdkit, so it is replaced without being read. */
const MAX_FILE_BYTES = 64 * 1024;
const SAMPLE = /^([a-z_]+) (\S+)$/gm;

class FileMetrics implements GaugeRegistry {
  readonly #gauges = new Map<
    string,
    { readonly help: string; readonly family: LabelledFamily<NumberInstrument> }
  >();

  labelledGauge(name: string, help: string): LabelledFamily<NumberInstrument> {
    const family = new LabelledFamily([], () => new NumberInstrument());
    this.#gauges.set(name, { help, family });
    return family;
  }

  /** Sets the gauges to the values in the text of an earlier metrics file. */
  restore(text: string): void {
    for (const [, name = '', value] of text.matchAll(SAMPLE)) {
      this.#gauges.get(name)?.family.with().set(Number(value));
    }
  }

  text(): string {
    const families = [...this.#gauges].map(([name, { help, family }]) => ({
      name,
      help,
      type: 'gauge' as const,
      samples: family.samples(),
    }));
    return metricsText(families.filter(({ samples }) => samples.length > 0));
  }
}

export interface MetricsFileOptions {
  readonly fs: Fs;
  readonly path: string;
}

/**
 * Writes the outcome of a backup or of a drill to a file for node_exporter. The other backup
 * metrics in the file are kept. Readers see either the old or the new content.
 * @param restorable the latest period of which every state can be restored, if it is known
 * @throws ErrnoException
 */
export async function updateMetricsFile(
  { fs, path }: MetricsFileOptions,
  what: OutcomeKind,
  outcome: Outcome | undefined,
  restorable?: Period,
): Promise<void> {
  const metrics = new FileMetrics();
  const gauges = {
    backup: new OutcomeGauges(metrics, 'backup'),
    drill: new OutcomeGauges(metrics, 'drill'),
    verify: new OutcomeGauges(metrics, 'verify'),
    follow: new OutcomeGauges(metrics, 'follow'),
    restorable: new RestorableGauges(metrics),
  };
  metrics.restore(await readSmallFile(fs, path));
  if (outcome !== undefined) gauges[what].record(outcome);
  const drill = what === 'verify' ? outcome : outcome?.drill;
  if (drill !== undefined) gauges.drill.record(drill);
  if (restorable !== undefined) gauges.restorable.record(restorable);
  await replaceFile(fs, path, metrics.text(), { sharedMode: FILE_MODE });
}

async function readSmallFile(fs: Fs, path: string): Promise<string> {
  const stat = await fs.stat(path);
  if (stat === undefined || stat.size === 0 || stat.size > MAX_FILE_BYTES) return '';
  try {
    return (await readWhole(fs, path)).toString();
  } catch (error) {
    if (isErrno(error, 'ENOENT')) return '';
    throw error;
  }
}
