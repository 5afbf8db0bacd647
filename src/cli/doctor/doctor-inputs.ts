/**
 * Reads what the user hands to `doctor` on this machine: the arguments, which may be endpoints, data
 * directories or logs, the members' settings (`--settings`), and the messages that a member has logged
 * (`--log`).
 */

import { valueFlag } from '../../base/flags/declaration.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { argumentKind } from '../../tools/doctor/collect/argument-kind.js';
import type { Targets } from '../../tools/doctor/collect/choose-endpoints.js';
import {
  examineDirectories,
  requireDataDirectory,
} from '../../tools/doctor/collect/examine-directory.js';
import { type ExaminedStart, examineStart } from '../../tools/doctor/collect/examine-start.js';
import type { DirectoryFacts } from '../../tools/doctor/facts.js';
import type { TimeRange } from '../../tools/doctor/slowness-facts.js';
import type { MemberPlace } from '../../tools/replay/examination/member-files.js';
import { isEndpoint } from '../../tools/sources/endpoint-text.js';
import type { ParsedArguments } from '../args/flag-set.js';
import { plainEndpoint } from '../connection/target-endpoints.js';
import type { CommandFailure } from '../exit.js';
import type { OutputFormat } from '../output/output-format.js';
import { withProgress } from '../reading.js';
import { LOCATIONS } from '../sources/source-flags.js';
import type { Terminal } from '../terminal/terminal.js';
import { readNamedSettings } from './doctor-settings.js';

/** The flags for a member that does not start. */
export const START_FLAGS = {
  settings: valueFlag(
    LOCATIONS,
    '',
    "a member's pod, systemd unit, Compose file, output of docker inspect, configuration file or file of ETCD_* variables; repeat it for several members",
  ),
  log: valueFlag(
    LOCATIONS,
    '',
    "a member's server log or saved /metrics, a directory or archive of them, an export of a log store, or - for stdin; repeat it for several",
  ),
};

interface StartFlags {
  readonly settings: readonly string[];
  readonly log: readonly string[];
  readonly 'max-unpacked-bytes': number;
  readonly kubeadm?: boolean;
  readonly 'static-pod'?: string;
}

interface DoctorInput extends Pick<ParsedArguments, 'given' | 'positionals'>, LogArguments {
  readonly flags: StartFlags;
}

interface LogArguments {
  /** The arguments that are read as server logs only. They are not among `positionals`. */
  readonly logArguments: readonly string[];
  /** The archives that have a member's files, and perhaps server logs beside them. */
  readonly mixedArchives: readonly string[];
}

/** The flags that name a cluster, or a member of one. */
const CLUSTER_FLAGS = ['context', 'endpoints', 'kubeadm', 'static-pod'];

/** Returns the arguments that may have server logs. */
export async function logsAmong(
  names: readonly string[],
  flags: StartFlags,
): Promise<LogArguments> {
  const logArguments: string[] = [];
  const mixedArchives: string[] = [];
  for (const name of names) {
    const kind = await argumentKind(name, flags['max-unpacked-bytes']);
    if (kind === 'logs') logArguments.push(name);
    if (kind === 'both' && !flags.log.includes(name)) mixedArchives.push(name);
  }
  return { logArguments, mixedArchives };
}

export async function targetsOf({
  positionals,
  given,
  logArguments,
}: DoctorInput): Promise<Targets> {
  const endpoints: string[] = [];
  const paths: string[] = [];
  for (const name of positionals) {
    if (await isEndpoint(nodeFs, name)) endpoints.push(plainEndpoint(name));
    else paths.push(name);
  }
  const namesCluster = CLUSTER_FLAGS.some((name) => given.has(name));
  const usesSessionEndpoints = positionals.length === 0 || namesCluster || given.has('settings');
  const hasOnlyLogs =
    (given.has('log') || given.has('prometheus') || logArguments.length > 0) &&
    positionals.length === 0 &&
    !namesCluster &&
    !given.has('discovery-srv');
  return { endpoints, paths, usesSessionEndpoints, hasOnlyLogs };
}

/**
 * Examines the data directories that the user or the settings have named, and shows the progress.
 * @param examinesCluster whether running members are examined too
 * @throws ToolError if an argument is no data directory
 */
export async function readDirectories(
  { places, settings }: ExaminedStart,
  examinesCluster: boolean,
  terminal: Terminal,
  format: OutputFormat,
): Promise<readonly DirectoryFacts[]> {
  if (places.length === 0) return [];
  const paths = places.map(({ dataDirectory }) => dataDirectory);
  for (const path of paths) {
    // A wrong directory in a member's settings is a finding for the rules, not a wrong argument.
    const isFromSettings = settings.some(({ directory }) => directory === path);
    if (!isFromSettings) await requireDataDirectory(nodeFs, path, examinesCluster);
  }
  return withProgress(terminal, format, `reading ${paths.join(', ')}`, (onProgress) =>
    examineDirectories(nodeFs, places, onProgress),
  );
}

/**
 * Reads and examines the settings and the log that `doctor` is given. `refusal` is set if no file of
 * settings was understood: the command ends with it if it finds nothing else to examine.
 * @throws CommandFailure
 */
export async function readStart(
  { flags, given, positionals, logArguments, mixedArchives }: DoctorInput,
  places: readonly MemberPlace[],
  terminal: Terminal,
  format: OutputFormat,
  period: TimeRange,
): Promise<ExaminedStart & { readonly refusal: CommandFailure | undefined }> {
  const { SETTING_KNOWLEDGE: knowledge } = await import('../../server/config/check-settings.js');
  const { written, unread } = await readNamedSettings(flags, knowledge);
  const log = [...logArguments, ...mixedArchives, ...flags.log];
  const hasOtherSources =
    positionals.length > 0 || [...CLUSTER_FLAGS, 'prometheus'].some((name) => given.has(name));
  const refusal = written.length === 0 ? unread[0] : undefined;
  if (refusal !== undefined && !hasOtherSources && log.length === 0) throw refusal;
  const start = await withProgress(terminal, format, 'reading the server logs', (onProgress) =>
    examineStart(nodeFs, {
      written,
      knowledge,
      log: {
        paths: log,
        presumed: logArguments.filter((name) => name !== '-'),
        optional: mixedArchives,
        maxUnpackedBytes: flags['max-unpacked-bytes'],
        stdin: terminal.stdin,
        onProgress,
        period,
        hasOtherSources,
      },
      isKubeadm: flags.kubeadm === true,
      places,
    }),
  );
  for (const { message, hint } of unread)
    start.omissions.add(hint ? `${message} (${hint})` : message, true);
  return { ...start, refusal: log.length === 0 && places.length === 0 ? refusal : undefined };
}
