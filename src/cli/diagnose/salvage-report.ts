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
}

export function salvageText(report: SalvageReport, run: SalvageRun): string {
  const { revision, keys, used, unused, uncheckedRevision } = report;
  const lines = [
    ...peerLines(report, run),
    `Salvaged ${keys} ${keys === 1 ? 'key' : 'keys'} at revision ${revision} into ${run.to}, from:`,
    ...used.map((text) => `  ${text}`),
    ...(unused.length === 0 ? [] : ['Found:', ...unused.map((text) => `  ${text}`)]),
    ...lossLines(report),
    ...(uncheckedRevision === 0
      ? []
      : [
          `etcd's database has no checksums, so changed bytes in values up to revision ${uncheckedRevision}, which are older than the log, would not be noticed.`,
        ]),
    run.format === 'snapshot'
      ? 'Restore it like any snapshot:'
      : 'Start the member with the other flags that it had, such as those for TLS, but without --wal-dir:',
    `  ${run.command}`,
  ];
  return `${lines.map(printable).join('\n')}\n`;
}

function peerLines({ peers }: SalvageReport, { from }: SalvageRun): string[] {
  if (peers.length === 0) return [];
  const endpoints = peers.flatMap(({ clientUrls }) => clientUrls.slice(0, 1));
  const flag = endpoints.length === 0 ? '' : ` --endpoints=${shellWord(endpoints.join())}`;
  const names = peers.map(({ name, id }) => name || id.toString(16)).join(', ');
  return [
    `This member is in a cluster with ${names}. If other members are healthy, do not use the result: replace this member, and it gets all data from these peers. This prints the commands:`,
    `  etcdkit doctor ${shellWord(from)}${flag}`,
    'The result is a new cluster of one. Stop all old members before you start it, and let them join it on empty directories.',
    '',
  ];
}

function lossLines(report: SalvageReport): string[] {
  const { losses, exactRevision, revision, startRevision, uncertainKeys } = report;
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
export function salvageJson(report: SalvageReport, { to, format, command }: SalvageRun): string {
  const object = {
    to,
    format,
    exact: report.losses.length === 0,
    keys: report.keys,
    revision: report.revision,
    exact_revision: report.exactRevision,
    unchecked_revision: report.uncheckedRevision,
    start_revision: report.startRevision,
    used: report.used,
    faults: report.unused,
    losses: report.losses,
    uncertain_keys: report.uncertainKeys.map((key) => key.toString('base64')),
    peers: report.peers.map(({ id, name, clientUrls }) => {
      return { id: id.toString(16), name, client_urls: clientUrls };
    }),
    command,
  };
  return `${JSON.stringify(object)}\n`;
}
