import { shellWord } from '../../base/shell-word.js';
import { shownKey } from '../../base/shown-key.js';
import type { SalvageFormat, SalvageReport } from '../../tools/diagnose/salvage/salvage-member.js';
import { printable } from './member-findings.js';

/** The text names at most this many keys, and as many losses. */
const MAX_LISTED = 20;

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
  const { revision, keys, used, unused, proved, uncheckedKeys, home, program } = report;
  const section = (title: string, items: readonly string[]) =>
    items.length === 0 ? [] : [title, ...items.map((text) => `  ${text}`)];
  const lines = [
    ...peerLines(report, run),
    `Salvaged ${keys} ${keys === 1 ? 'key' : 'keys'} at revision ${revision} into ${run.to}, from:`,
    ...used.map((text) => `  ${text}`),
    ...section('Found:', unused),
    ...section('Proved:', proved),
    ...section('Unchecked:', uncheckedOf(report)),
    ...(uncheckedKeys.length === 0 ? [] : ['These keys depend on such conditions:']),
    ...listed(uncheckedKeys.map((key) => shownKey(key))),
    ...lossLines(report),
    ...report.notes,
    ...(run.format === 'etcdkit' && program === 'etcd'
      ? ["The result is converted to etcdkit's format, which etcd cannot open."]
      : []),
    run.format === 'snapshot'
      ? 'Restore it like any snapshot:'
      : 'Start the member with the other flags that it had, such as those for TLS, but without --wal-dir:',
    `  ${run.command}`,
    ...section(
      `Or put the result in place, and start the member as before, such as by its service. The old files stay in ${home?.keptIn}:`,
      run.install ? [run.install] : [],
    ),
  ];
  return `${lines.map(printable).join('\n')}\n`;
}

function uncheckedOf({ uncheckedRevision, oddEntry }: SalvageReport): string[] {
  const text = `Entry ${oddEntry} names a revision that its key never had. Unless its client made that up, the member had skipped or repeated entries, and later conditions had other results.`;
  const odd = oddEntry === undefined ? [] : [text];
  if (uncheckedRevision === 0) return odd;
  return [
    `etcd's database has no checksums, so changed bytes in values up to revision ${uncheckedRevision}, which are older than the log or than a lost part of it, would not be noticed.`,
    'The same holds for its users and leases, and for entries that it skipped before the log begins.',
    ...odd,
  ];
}

function peerLines({ peers, losses }: SalvageReport, { from }: SalvageRun): string[] {
  if (peers.length === 0) return [];
  const endpoints = peers.flatMap(({ clientUrls }) => clientUrls.slice(0, 1));
  const flag = endpoints.length === 0 ? '' : ` --endpoints=${shellWord(endpoints.join())}`;
  const names = peers.map(({ name, id }) => name || id.toString(16)).join(', ');
  const lines = [
    `This member is in a cluster with ${names}. If other members are healthy, do not use the result: replace this member, and it gets all data from these peers. This prints the commands:`,
    `  etcdkit doctor ${shellWord(from)}${flag}`,
    'The result is a new cluster of one. Stop all old members before you start it, and let them join it on empty directories.',
    '',
  ];
  return losses.some(({ id }) => id === 'peers') ? lines : lines.slice(2);
}

function lossLines(report: SalvageReport): string[] {
  const { losses, exactRevision, revision, startRevision, uncertainKeys } = report;
  if (losses.length === 0 && uncheckedOf(report).length > 0) {
    return [
      `No loss was found up to revision ${revision}. A part is unchecked, so keep the original.`,
    ];
  }
  if (losses.length === 0)
    return [`The result is exact up to revision ${revision}: nothing is lost.`];
  const count = uncertainKeys.length;
  return [
    exactRevision > 1
      ? `The result is incomplete. It is exact up to revision ${exactRevision}; any key that was changed later may be stale or missing:`
      : 'The result is incomplete. Any key may be stale or missing:',
    ...listed(losses.map(({ text }) => text)),
    ...(count === 0
      ? []
      : [
          `${count} ${count === 1 ? 'key was' : 'keys were'} damaged, or written on top of an incomplete state, and may be wrong:`,
          ...listed(uncertainKeys.map((key) => shownKey(key))),
        ]),
    ...(startRevision === revision
      ? []
      : [
          `The revision is raised to ${startRevision} and all history is compacted, so that clients list again. Restart those that cache keys, such as kube-apiserver.`,
        ]),
  ];
}

function listed(items: readonly string[]): string[] {
  const more = items.length - MAX_LISTED;
  const rest = more > 0 ? [`and ${more} more, which -w json lists`] : [];
  return [...items.slice(0, MAX_LISTED), ...rest].map((item) => `  ${item}`);
}

/** Keys are in base64, as in all JSON output. */
export function salvageJson(
  report: SalvageReport,
  { to, format, command, install }: SalvageRun,
): string {
  const unchecked = uncheckedOf(report);
  const object = {
    to,
    format,
    exact: report.losses.length === 0,
    verdict:
      report.losses.length > 0 ? 'incomplete' : unchecked.length > 0 ? 'unchecked' : 'proved',
    keys: report.keys,
    revision: report.revision,
    exact_revision: report.exactRevision,
    unchecked_revision: report.uncheckedRevision,
    start_revision: report.startRevision,
    used: report.used,
    faults: report.unused,
    proved: report.proved,
    unchecked,
    unchecked_keys: report.uncheckedKeys.map((key) => key.toString('base64')),
    losses: report.losses,
    uncertain_keys: report.uncertainKeys.map((key) => key.toString('base64')),
    peers: report.peers.map(({ id, name, clientUrls }) => {
      return { id: id.toString(16), name, client_urls: clientUrls };
    }),
    notes: report.notes,
    command,
    install_command: install,
  };
  return `${JSON.stringify(object)}\n`;
}
