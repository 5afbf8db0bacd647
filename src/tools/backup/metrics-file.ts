import { basename, dirname, join } from 'node:path';
import { LabelledFamily, NumberInstrument } from '../../base/metrics/instruments.js';
import { metricsText } from '../../base/metrics/text-format.js';
import { isErrno } from '../../base/platform/errno.js';
import type { Fs } from '../../base/platform/files/fs.js';
import type { Random } from '../../base/platform/random/random.js';
import {
  type GaugeRegistry,
  type Outcome,
  OutcomeGauges,
  type OutcomeKind,
} from './backup-metrics.js';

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
  readonly random: Random;
  readonly path: string;
}

/**
 * Writes the outcome of a backup or of a drill to a file for node_exporter. The other backup
 * metrics in the file are kept. Readers see either the old or the new content.
 * @throws ErrnoException
 */
export async function updateMetricsFile(
  { fs, random, path }: MetricsFileOptions,
  what: OutcomeKind,
  outcome: Outcome,
): Promise<void> {
  const metrics = new FileMetrics();
  const gauges = {
    backup: new OutcomeGauges(metrics, 'backup'),
    drill: new OutcomeGauges(metrics, 'drill'),
    follow: new OutcomeGauges(metrics, 'follow'),
  };
  metrics.restore(await readSmallFile(fs, path));
  gauges[what].record(outcome);
  const temporary = join(dirname(path), `.${basename(path)}.${random.bytes(8).toString('hex')}`);
  const file = await fs.open(temporary, { write: true, exclusive: true, mode: FILE_MODE });
  try {
    await file.write([Buffer.from(metrics.text())], 0).finally(() => file.close());
    await fs.rename(temporary, path);
  } catch (error) {
    await fs.remove(temporary);
    throw error;
  }
}

async function readSmallFile(fs: Fs, path: string): Promise<string> {
  const stat = await fs.stat(path);
  if (stat === undefined || stat.size > MAX_FILE_BYTES) return '';
  try {
    const file = await fs.open(path, { read: true });
    try {
      return (await file.read(0, stat.size)).toString();
    } finally {
      await file.close();
    }
  } catch (error) {
    if (isErrno(error, 'ENOENT')) return '';
    throw error;
  }
}
