/** Reads the files of `doctor --settings`, and the manifest of `--kubeadm` or `--static-pod`. */

import { existsSync } from 'node:fs';
import { isErrno, isSystemError } from '../../base/platform/errno.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { ToolError } from '../../base/tool-error.js';
import type { Omissions } from '../../tools/doctor/collect/omissions.js';
import {
  readSettings,
  type SettingKnowledge,
  type WrittenSettings,
} from '../../tools/doctor/collect/settings/read-settings.js';
import { type AtRestConfig, readAtRestConfig } from '../../tools/nodes/at-rest-keys.js';
import { KUBEADM_MANIFESTS, storageSettingsIn } from '../../tools/pods/node-layout.js';
import { manifestsAt, THIS_NODE } from '../connection/static-pod.js';
import { CommandFailure, ExitCode, toolFailure } from '../exit.js';
import { fileFailure } from '../file-failure.js';

const KINDS_OF_FILES =
  "--settings takes a pod, a systemd unit, a Compose file, the output of `docker compose config` or `docker inspect`, etcd's configuration file, or a file of ETCD_* variables; on k3s and RKE2, use --static-pod /var/lib/rancher/k3s or /var/lib/rancher/rke2";

interface SettingsFlags {
  readonly settings: readonly string[];
  readonly kubeadm?: boolean;
  readonly 'static-pod'?: string;
}

interface NamedSettings {
  readonly written: WrittenSettings[];
  /** The files that were not understood. They do not stop the rest of the examination. */
  readonly unread: CommandFailure[];
}

/** @throws CommandFailure if a named file does not exist */
export async function readNamedSettings(
  { settings, kubeadm, 'static-pod': staticPod = '' }: SettingsFlags,
  knowledge: SettingKnowledge,
): Promise<NamedSettings> {
  const result: NamedSettings = { written: [], unread: [] };
  /** Returns false if the file is about something else than etcd. */
  const read = async (file: string): Promise<boolean> => {
    try {
      const found = await readSettings(nodeFs, file, knowledge);
      result.written.push(...found);
      return found.length > 0;
    } catch (error) {
      const failure = isSystemError(error)
        ? fileFailure('open', error.path ?? file, error)
        : toolFailure(error);
      const isOfContent = error instanceof ToolError && error.kind !== 'invalid-argument';
      const mayGoOn = isOfContent || isErrno(error, 'EACCES');
      if (!mayGoOn || !(failure instanceof CommandFailure)) throw failure;
      result.unread.push(failure);
      return true;
    }
  };
  for (const file of settings) {
    if (await read(file)) continue;
    const message = `${file} contains no etcd settings`;
    result.unread.push(
      new CommandFailure(ExitCode.BadArguments, message, { hint: KINDS_OF_FILES }),
    );
  }
  // A manifest without settings is no error: it may be that of an API server, which only names
  // endpoints. If it is of no use at all, opening the session reports that.
  for (const file of kubeadm || staticPod !== '' ? manifestsAt(staticPod || undefined) : []) {
    if (existsSync(file) && (await read(file))) break;
  }
  return result;
}

/** Returns how the API server beside the static pods reads its objects, if there is one. */
export async function atRestConfigOf(
  { kubeadm, 'static-pod': staticPod = '' }: Omit<SettingsFlags, 'settings'>,
  omissions: Omissions,
): Promise<AtRestConfig | undefined> {
  if (!kubeadm && staticPod === '') return undefined;
  try {
    const settings = await storageSettingsIn(THIS_NODE, staticPod || KUBEADM_MANIFESTS);
    // A file that this user or this container cannot read says nothing about its keys.
    const config = settings && (await readAtRestConfig(THIS_NODE, settings));
    if (config?.refusal === undefined && settings?.config !== undefined)
      await THIS_NODE.read(settings.config);
    return config;
  } catch (error) {
    if (!(error instanceof CommandFailure)) throw error;
    omissions.addObstacle('at-rest-keys', `at-rest keys: ${error.message}`);
    return undefined;
  }
}
