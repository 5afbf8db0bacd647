import { type KeyText, keyBytes } from '../../base/bytes.js';
import { etcdkitLine } from '../../base/command-variables.js';
import { counted } from '../../base/counted.js';
import { printable } from '../../base/go-format.js';
import { listText } from '../../base/list-text.js';
import { shownKey } from '../../base/shown-key.js';
import {
  gradeLines,
  keyCountsOf,
  type NamedKey,
} from '../../tools/replay/examination/key-grades.js';
import type { SalvageFormat, SalvageReport } from '../../tools/salvage/salvage-member.js';

/*
 * What `etcdkit salvage` prints: the report for people, with the counts of keys, the damage, the
 * losses and the next steps, and the same as JSON.
 */

/** The text names at most this many faults, and as many losses. */
const MAX_LISTED = 10;

/** What the report needs to know about the command line, besides the result of the salvage. */
export interface SalvageRun {
  readonly from: string;
  readonly to: string;
  readonly format: SalvageFormat;
  /** The command that starts the result, or that restores it if it is a snapshot. */
  readonly command: string;
  /** The command that puts the result in the place of the member's files. */
  readonly install: string | undefined;
}

export function salvageText(report: SalvageReport, run: SalvageRun): string {
  const { revision, startRevision, grades, faults, losses, program } = report;
  const keys = keyCountOf(report);
  const lines = [
    ...peerLines(report, run),
    `Salvaged ${counted(keys, 'key')} into ${run.to}, up to revision ${revision}. ${conclusionOf(report)}`,
    ...gradeLines(grades),
    ...backupLines(report),
    ...rightsOf(report),
    ...section(
      'Damage:',
      faults.filter((fault) => !losses.some(({ text }) => text.includes(fault))),
    ),
    ...section(
      'Losses:',
      losses.flatMap(({ id, text }) => (id === 'keys' ? [] : text)),
    ),
    ...(startRevision === revision
      ? []
      : [
          `The revision is raised to ${startRevision} and all history is compacted, so that clients list again. Restart those that cache keys, such as kube-apiserver.`,
        ]),
    ...mismatchLines(report),
    ...report.notes,
    ...(run.format === 'etcdkit' && program === 'etcd'
      ? ["The result is converted to etcdkit's format, which etcd cannot open."]
      : []),
    '',
    ...stepLines(report, run),
  ];
  return `${lines.map(printable).join('\n')}\n`;
}

function backupLines({ grades: { onlyInBackup } }: SalvageReport): string[] {
  if (onlyInBackup.length === 0) return [];
  const names = onlyInBackup.slice(0, MAX_LISTED).map((key) => shownKey(keyBytes(key)));
  const rest = onlyInBackup.length > MAX_LISTED ? ', and more in backup_only_keys of -w json' : '';
  return [
    `${counted(onlyInBackup.length, 'key comes', 'keys come')} only from the backup, and may have been deleted since: ${names.join(', ')}${rest}`,
  ];
}

function keyCountOf({ grades }: SalvageReport): number {
  const { confirmed, unchecked, doubtful } = keyCountsOf(grades);
  return confirmed + unchecked + doubtful;
}

function verdictOf(report: SalvageReport): 'proved' | 'unchecked' | 'incomplete' {
  if (report.losses.length > 0) return 'incomplete';
  return uncheckedOf(report).length > 0 ? 'unchecked' : 'proved';
}

function conclusionOf(report: SalvageReport): string {
  const verdict = verdictOf(report);
  if (verdict === 'proved') return 'The result is exact: nothing is lost.';
  if (verdict === 'unchecked') return 'No loss was found, but keep the original.';
  if (report.losses.some(({ id }) => id !== 'keys')) return 'Data is or may be lost.';
  const { doubtful, lost } = keyCountsOf(report.grades);
  return `${doubtful + lost === 1 ? 'One key' : `${doubtful + lost} keys`} may be wrong.`;
}

/**
 * Says whether the users, roles and leases are confirmed. If they are lost, the list of losses says
 * so instead. Lost writes may have changed them too, so after such a loss they count as unchecked.
 */
function rightsOf({ confirmers, losses }: SalvageReport): string[] {
  const isSuspect = losses.some(({ id }) => id !== 'keys' && id !== 'v2-store');
  const stateOf = (id: keyof typeof confirmers): string | undefined => {
    if (losses.some((loss) => loss.id === id)) return undefined;
    return confirmers[id] === undefined || isSuspect
      ? 'unchecked'
      : `confirmed by ${confirmers[id]}`;
  };
  const [users, leases] = [stateOf('authentication'), stateOf('leases')];
  if (users === leases) return users ? [`Users, roles and leases are ${users}.`] : [];
  const sentences = [users && `Users and roles are ${users}.`, leases && `Leases are ${leases}.`];
  return [sentences.filter(Boolean).join(' ')];
}

function stepLines({ home }: SalvageReport, { format, command, install }: SalvageRun): string[] {
  if (format === 'snapshot') return ['Restore it like any snapshot:', `  ${command}`];
  const flags = 'with the other flags that it had, such as those for TLS, but without --wal-dir:';
  if (install === undefined) return [`Start the member ${flags}`, `  ${command}`];
  return [
    `Put it in place, and start the member as before; the old files stay in ${home?.keptIn}:`,
    `  ${install}`,
    `Or start it where it is, ${flags}`,
    `  ${command}`,
  ];
}

function mismatchLines({ mismatchEntry }: SalvageReport): string[] {
  const text = `Entry ${mismatchEntry} names a revision that its key never had. Unless its client made that up, the member had skipped or repeated entries, or was restored after the backup was made. Later transaction conditions then had different results.`;
  return mismatchEntry === undefined ? [] : [text];
}

/** Returns a sentence for each part of the result that nothing confirms. */
function uncheckedOf(report: SalvageReport): string[] {
  const { uncheckedRevision, confirmers } = report;
  const values = `etcd's database has no checksums, so corruption would go unnoticed in values up to revision ${uncheckedRevision} that exist in no other copy. So would entries that the member skipped before the log begins.`;
  return [
    ...(uncheckedRevision > 0 ? [values] : []),
    ...(confirmers.authentication ? [] : ['Nothing confirms the users and roles.']),
    ...(confirmers.leases ? [] : ['Nothing confirms the leases.']),
    ...mismatchLines(report),
    ...report.grades.unchecked.map(({ reason }) => `Some keys are unchecked: ${reason}.`),
  ];
}

function provedOf({ grades: { confirmed, confirmers } }: SalvageReport): string[] {
  const keys = `${counted(confirmed, 'key is', 'keys are')} confirmed by ${confirmers.join(' or ')}`;
  return confirmed > 0 ? [keys] : [];
}

/**
 * Warns a user whose member has peers: replacing the member is safer than a salvage, if they are
 * healthy.
 */
function peerLines({ peers, losses }: SalvageReport, { from }: SalvageRun): string[] {
  if (peers.length === 0) return [];
  const endpoints = peers.flatMap(({ clientUrls }) => clientUrls.slice(0, 1));
  // As arguments they get no other cluster's login.
  const doctor = etcdkitLine(['doctor', from, ...endpoints]);
  const names = listText(peers.map(({ name, id }) => name || id.toString(16)));
  const lines = [
    `This member is in a cluster with ${names}. If other members are healthy, do not use the result: replace this member, and it gets all data from these peers. This prints the commands:`,
    `  ${doctor}`,
    'The result is a new single-member cluster. Stop all old members before you start it, and let them join it on empty directories.',
    '',
  ];
  return losses.some(({ id }) => id === 'peers') ? lines : lines.slice(2);
}

function section(title: string, items: readonly string[]): string[] {
  if (items.length <= 1) return items.map((item) => `${title} ${item}`);
  const more = items.length - MAX_LISTED;
  const rest = more > 0 ? [`and ${more} more, which -w json lists`] : [];
  return [title, ...[...items.slice(0, MAX_LISTED), ...rest].map((item) => `  ${item}`)];
}

/** Keys are in base64, as in all JSON output. */
export function salvageJson(
  report: SalvageReport,
  { to, format, command, install }: SalvageRun,
): string {
  const { unchecked, doubtful, lost } = report.grades;
  const base64 = (key: KeyText) => keyBytes(key).toString('base64');
  const sorted = (keys: readonly KeyText[]) => [...new Set(keys)].sort().map(base64);
  const withReason = ({ key, reason }: NamedKey) => ({ key: base64(key), reason });
  const object = {
    to,
    format,
    exact: report.losses.length === 0,
    verdict: verdictOf(report),
    keys: keyCountOf(report),
    key_counts: keyCountsOf(report.grades),
    revision: report.revision,
    exact_revision: report.exactRevision,
    unchecked_revision: report.uncheckedRevision,
    start_revision: report.startRevision,
    used: report.used,
    faults: report.faults,
    proved: provedOf(report),
    unchecked: uncheckedOf(report),
    unchecked_keys: sorted([...unchecked.flatMap(({ keys }) => keys), ...report.mismatchKeys]),
    doubtful_keys: doubtful.map(withReason),
    lost_keys: lost.map(withReason),
    backup_only_keys: sorted(report.grades.onlyInBackup),
    losses: report.losses,
    uncertain_keys: sorted([...doubtful, ...lost].map(({ key }) => key)),
    peers: report.peers.map(({ id, name, clientUrls }) => {
      return { id: id.toString(16), name, client_urls: clientUrls };
    }),
    notes: report.notes,
    command,
    install_command: install,
  };
  return `${JSON.stringify(object)}\n`;
}
