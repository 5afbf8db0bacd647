import { backupStatus } from '../../backup/listing/backup-status.js';
import { type ExamineOptions, examine } from '../collect/examine.js';
import type { Facts } from '../facts.js';
import type { TimeRange } from '../slowness-facts.js';
import { type Past, withPast } from './past.js';

export interface ExaminationOptions extends ExamineOptions {
  readonly past: Past;
  /** The locations of the cluster's backups. */
  readonly backups: readonly string[];
  /** The period in which incidents are sought. Default: that of `past.prometheus`. */
  readonly period?: TimeRange;
  /** Thrown if no server answers and Prometheus has no history. */
  readonly refusal?: Error | undefined;
}

export interface Examination {
  readonly facts: Facts;
  /** Sentences about the backups, without their full stops. */
  readonly backupNotes: readonly string[];
}

/**
 * Collects all facts for `doctor` and for the view Health of `ui`. The members are asked first,
 * because they tell which cluster to look for in Prometheus and in the backups.
 */
export async function runExamination(options: ExaminationOptions): Promise<Examination> {
  const { past, backups, period, refusal } = options;
  const facts = await withPast(past, await examine(options));
  if (refusal && !facts.history && !facts.servers.some(({ status }) => status)) throw refusal;
  const { notes, resets } = await backupStatus(backups, facts.clusterId);
  return { facts: { ...facts, period: period ?? facts.period, resets }, backupNotes: notes };
}
