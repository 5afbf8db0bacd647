import { createReadStream, existsSync, statSync } from 'node:fs';
import { valueFlag } from '../../base/flags/declaration.js';
import { isSystemError } from '../../base/platform/errno.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import type {
  ExaminedStart,
  StartInputs,
} from '../../tools/diagnose/doctor/collect/examine-start.js';
import type { WrittenSettings } from '../../tools/diagnose/doctor/collect/settings/read-settings.js';
import type { MemberPlace } from '../../tools/replay/examination/member-files.js';
import { CommandFailure, ExitCode, toolFailure } from '../exit.js';
import { fileFailure } from '../file-failure.js';
import type { Terminal } from '../frame/terminal/terminal.js';
import { LOCATIONS } from '../sources/source-flags.js';

export const START_FLAGS = {
  settings: valueFlag(
    LOCATIONS,
    '',
    "a member's manifest, systemd unit, configuration file or file of ETCD_* variables; repeat it for several members",
  ),
  log: valueFlag('string', '', "a member's log, or - for stdin; only its end is read", {
    ifRepeated: 'refuse',
  }),
};

interface StartFlags {
  readonly settings: readonly string[];
  readonly log: string;
  readonly kubeadm?: boolean;
  readonly 'static-pod'?: string;
}

/**
 * Reads and examines the settings and the log that `doctor` is given.
 * @throws CommandFailure
 */
export async function readStart(
  { flags }: { readonly flags: StartFlags },
  places: readonly MemberPlace[],
  terminal: Terminal,
): Promise<ExaminedStart> {
  const { examineStart } = await import('../../tools/diagnose/doctor/collect/examine-start.js');
  const { SETTING_KNOWLEDGE: knowledge } = await import('../../server/config/check-settings.js');
  const { settings, log, kubeadm, 'static-pod': staticPod = '' } = flags;
  const written: WrittenSettings[] = [];
  for (const file of settings) {
    const found = await settingsIn(file, knowledge);
    if (found === undefined) {
      throw new CommandFailure(ExitCode.BadArguments, `${file} has no settings of etcd`, {
        hint: '--settings takes the manifest or the systemd unit of etcd, its configuration file, or a file of ETCD_* variables',
      });
    }
    written.push(found);
  }
  if (kubeadm || staticPod !== '') written.push(...(await settingsOfPod(staticPod, knowledge)));
  const tail = log === '' ? undefined : { source: log, tail: await readTail(log, terminal) };
  return examineStart(nodeFs, { written, knowledge, log: tail, places });
}

async function settingsIn(file: string, knowledge: StartInputs['knowledge']) {
  const { readSettings } = await import(
    '../../tools/diagnose/doctor/collect/settings/read-settings.js'
  );
  return readSettings(nodeFs, file, knowledge).catch((error: unknown) => {
    throw isSystemError(error)
      ? fileFailure('open', error.path ?? file, error)
      : toolFailure(error);
  });
}

/**
 * `--static-pod` may also name an API server, which has no settings of a member. If it names nothing
 * of use, the session says so when it looks for the endpoints.
 */
async function settingsOfPod(path: string, knowledge: StartInputs['knowledge']) {
  const { manifestsAt } = await import('../frame/connection/static-pod.js');
  for (const file of manifestsAt(path || undefined).filter((each) => existsSync(each))) {
    const found = await settingsIn(file, knowledge);
    if (found !== undefined) return [found];
  }
  return [];
}

async function readTail(path: string, terminal: Terminal) {
  const { LOG_TAIL_BYTES, tailOf } = await import(
    '../../tools/diagnose/doctor/collect/read-log.js'
  );
  if (path === '-' || path === '/dev/stdin') return tailOf(terminal.stdin);
  try {
    const stats = statSync(path);
    const start = stats.isFile() ? { start: Math.max(stats.size - LOG_TAIL_BYTES, 0) } : {};
    return await tailOf(createReadStream(path, start));
  } catch (error) {
    throw fileFailure('open', path, error);
  }
}
