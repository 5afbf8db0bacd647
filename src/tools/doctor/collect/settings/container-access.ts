/**
 * Checks whether the user of a Docker container may use the mounted files that its settings name.
 * The daemon may map that user to another of the machine, and nothing in the settings shows that.
 * So a result is only likely, and stays apart from the faults of `SettingsFacts.files`.
 */

import { dirname, join } from 'node:path';
import { type Account, obstacleTo } from '../../../../base/platform/files/account-rights.js';
import { volumeAt } from '../../../pods/volumes.js';
import { textOf } from '../../settings.js';
import type { ClosedPath, NamedFile, SettingsFacts } from '../../start-facts.js';
import type { ContainerUser, Launch } from './launch.js';

const ROOT = /^(root|0)(:|$)/;

interface ContainerAccess {
  readonly closedPaths: readonly ClosedPath[];
  readonly unchecked: readonly string[];
}

export async function containerAccess(
  { containerUser, volumes = [] }: Launch,
  settings: Pick<SettingsFacts, 'settings'>,
  files: readonly NamedFile[],
): Promise<ContainerAccess> {
  if (!containerUser?.name || ROOT.test(containerUser.name))
    return { closedPaths: [], unchecked: [] };
  const user = containerUser.name;
  const account = accountOfContainer(containerUser);
  if (account === undefined) {
    const text = `the permissions of its user, ${user}, whose id on this machine is unknown`;
    return { closedPaths: [], unchecked: [text] };
  }
  const closedPaths: ClosedPath[] = [];
  for (const file of files) {
    const source = volumeAt(volumes, textOf(settings, file.setting) ?? '')?.hostPath;
    const obstacle = await obstacleToFile(file, account, source);
    if (obstacle !== undefined)
      closedPaths.push({ setting: file.setting, path: file.path, obstacle, user });
  }
  return { closedPaths, unchecked: [] };
}

/** Returns undefined for a name, which only the image can resolve, and in a user namespace. */
function accountOfContainer({ name = '', groups, namespace }: ContainerUser): Account | undefined {
  const [uid, gid] = name.split(':');
  // Without a group, the user has the one that the image gives it: mostly its own id, or else root's.
  const gids = [...(gid === undefined ? [uid, '0'] : [gid]), ...groups];
  const isMapped = Boolean(namespace) && namespace !== 'host';
  if (isMapped || ![uid, ...gids].every((id) => /^\d+$/.test(id ?? ''))) return undefined;
  return { uid: Number(uid), gids: gids.map(Number) };
}

/** @param source of the file's volume; a container does not pass the directories above it */
async function obstacleToFile(
  { setting, path, fault }: NamedFile,
  account: Account,
  source: string | undefined,
): Promise<string | undefined> {
  const isDirectory = setting.endsWith('-dir');
  if (fault === 'missing') {
    // etcd creates a missing directory, but only Docker creates the source of a volume.
    return isDirectory && path !== source
      ? obstacleTo(dirname(path), account, 'write', source)
      : undefined;
  }
  if (!isDirectory) return obstacleTo(path, account, 'read', source);
  return (
    (await obstacleTo(path, account, 'write', source)) ??
    obstacleTo(join(path, 'member'), account, 'write', source)
  );
}
