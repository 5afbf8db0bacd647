import { join } from 'node:path';
import { counted } from '../../base/counted.js';
import { plainJson, plainObject } from '../../base/plain-value.js';
import { shellWord } from '../../base/shell-word.js';
import { shownKey } from '../../base/shown-key.js';
import type { OmissionReason } from '../../tools/kubernetes/manifests/left-out.js';
import { DEFINITIONS_FOLDER } from '../../tools/kubernetes/manifests/manifest-paths.js';
import type {
  ManifestSummary,
  ResourceCounts,
} from '../../tools/kubernetes/manifests/manifest-writer.js';

/*
 * The summary that `manifests` prints, as text or JSON: what was written, what was left out and
 * why, and the `kubectl` commands that apply the files.
 */

const OMISSIONS: Readonly<Record<OmissionReason, string>> = {
  automatic: 'left out, because each cluster makes its own',
  owned: 'left out, because their owners make them again',
  finished: 'left out, because they have finished and would run again',
  secret: 'left out, because of --omit-secrets',
};

export interface ManifestReport extends ManifestSummary {
  readonly directory: string;
  readonly revision: number;
}

function totalOf(counts: ResourceCounts): number {
  return [...counts.values()].reduce((sum, count) => sum + count, 0);
}

export function manifestText(report: ManifestReport): string {
  const { written, needed, missing, leftOut, unstableVersions, directory, revision } = report;
  const total = totalOf(written);
  const lines = [
    `${counted(total, 'manifest')} of revision ${revision} written to ${directory}${listOf(written)}`,
    ...(needed.size > 0
      ? [`included, because the selected objects need them${listOf(needed)}`]
      : []),
    ...(missing.size > 0 ? [`needed, but not found in the source${listOf(missing)}`] : []),
    ...[...leftOut].map(([reason, counts]) => `${OMISSIONS[reason]}${listOf(counts)}`),
  ];
  if (written.has('persistentvolumes')) {
    lines.push(
      'the persistent volumes name the same disks as before, with the reclaim policy Retain',
    );
  }
  for (const version of unstableVersions) {
    lines.push(`stored as ${shownKey(Buffer.from(version))}, which another cluster may not serve`);
  }
  if (total > 0) lines.push('to apply them:', ...applyCommands(report).map((line) => `  ${line}`));
  return lines.map((line) => `${line}\n`).join('');
}

export function manifestJson(report: ManifestReport): string {
  const { written, needed, missing, leftOut, problems, unstableVersions, directory, revision } =
    report;
  const record = {
    directory,
    revision,
    written: plainObject(written),
    needed: plainObject(needed),
    missing: plainObject(missing),
    left_out: plainObject([...leftOut].map(([reason, counts]) => [reason, plainObject(counts)])),
    unstable_versions: unstableVersions,
    problems,
    commands: written.size > 0 ? applyCommands(report) : [],
  };
  return `${plainJson(record)}\n`;
}

function listOf(counts: ResourceCounts): string {
  const items = [...counts].map(([name, count]) => `${count} ${shownKey(Buffer.from(name))}`);
  return items.length === 0 ? '' : `: ${items.join(', ')}`;
}

/**
 * Returns the commands that apply the manifests. kubectl looks up the kinds of all files before it
 * applies the first, so CustomResourceDefinitions need a command of their own before the rest.
 */
function applyCommands(report: ManifestReport): string[] {
  const { directory, needsDefinitionsFirst, needsServerSide } = report;
  const apply = `kubectl apply${needsServerSide ? ' --server-side' : ''}`;
  const definitions = shellWord(join(directory, DEFINITIONS_FOLDER));
  const first = [
    `${apply} -f ${definitions}`,
    `kubectl wait --for=condition=Established -f ${definitions}`,
  ];
  return [...(needsDefinitionsFirst ? first : []), `${apply} -R -f ${shellWord(directory)}`];
}
