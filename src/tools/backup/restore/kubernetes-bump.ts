import { isSystemError } from '../../../base/platform/errno.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { temporaryDirectory } from '../../../base/platform/files/temporary-directory.js';
import { shownText } from '../../../base/shown-key.js';
import { ToolError } from '../../../base/tool-error.js';
import type { Member } from '../../../member/membership/member.js';
import { isDatabaseDamage } from '../../../storage/offline/database.js';
import { DatabaseRowError } from '../../../storage/offline/row-error.js';
import type { DecryptionKeys } from '../../encryption/encryption-keys.js';
import { DatabaseNotFoundError } from '../../files/database/database.js';
import { isSafeBump, safeRevisionBump } from '../../files/snapshot-restore/revision-bump.js';
import { storedMembers } from '../../files/snapshot-restore/stored-members.js';
import { hasKubernetesData } from '../kubernetes-data.js';
import type { Manifest } from '../manifest.js';
import { planWith } from '../rebuilding/recovery-plan.js';
import { readProblem } from '../timelines/stored-rows.js';
import { restorableChains } from '../timelines.js';
import { type RecoveredSnapshot, unpackPlan } from './recovered-snapshot.js';

/*
 * Kubernetes' clients remember the revisions that they have seen, and miss changes if a restore
 * takes the revision back. This decides whether a restore raises it unasked, and by how much.
 */

/** Whether a file that is about to be restored has the data of an API server. */
export async function needsBump(path: string): Promise<boolean> {
  return hasKubernetesData(nodeFs, path).catch((error: unknown) => {
    // The restore fails on such a file next, with the messages of etcd's tools.
    const isUnreadable =
      isSystemError(error) ||
      isDatabaseDamage(error) ||
      error instanceof DatabaseRowError ||
      error instanceof DatabaseNotFoundError;
    if (!isUnreadable) throw error;
    return false;
  });
}

/**
 * Returns a bump above every revision that the store knows, also of earlier restores.
 * @param peerUrls those of the restored member, if others are restored in runs of their own
 * @throws ToolError if the members might get different numbers
 */
export async function kubernetesBump(
  backup: RecoveredSnapshot | undefined,
  peerUrls: string | undefined,
  decryptionKeys: (() => Promise<DecryptionKeys>) | undefined,
): Promise<bigint> {
  const { revision = 0, knownRevision = 0, stored } = backup ?? {};
  const bump = safeRevisionBump(knownRevision - revision);
  const latest = stored?.inventory.timelines.at(-1);
  const chain = latest && restorableChains(latest).at(-1);
  const earlierBump = (chain?.manifest.bumped_to ?? 0) - revision;
  if (peerUrls === undefined || !stored || !chain || !isSafeBump(earlierBump)) return BigInt(bump);

  // The latest backup is of a cluster that was restored from this very state. Either this member is
  // late for that restore, or all are restored again. Only a member that has started has client URLs.
  const members = await membersOf(chain.manifest, async (directory) =>
    unpackPlan(stored.store, planWith(chain, chain.manifest.revision), {
      directory,
      keys: await decryptionKeys?.(),
    }),
  );
  const late =
    typeof members === 'string' ? [] : members.filter((at) => at.clientUrls.length === 0);
  const own = peerUrls.split(',');
  if (late.some((member) => member.peerUrls.some((url) => own.includes(url))))
    return BigInt(earlierBump);
  if (typeof members !== 'string' && late.length === 0) return BigInt(bump);
  const doubt = typeof members === 'string' ? members : 'not all its members had started';
  const flags = (amount: number): string => `--bump-revision=${amount} --mark-compacted`;
  throw new ToolError(
    'invalid-argument',
    shownText(`revision ${revision} was restored before, and may still be in progress: ${doubt}`),
    {
      hint: `to complete that restore, add ${flags(earlierBump)}\nto restore the cluster again, give every member ${flags(bump)}`,
    },
  );
}

/** Returns the members in a full backup, or why they cannot be read. */
async function membersOf(
  { name }: Manifest,
  unpack: (directory: string) => Promise<string>,
): Promise<Member[] | string> {
  const temporary = await temporaryDirectory('etcdkit-backup-');
  try {
    return await storedMembers(nodeFs, await unpack(temporary.path));
  } catch (error) {
    return `the members in ${name} are unknown, because ${readProblem(error)}`;
  } finally {
    await temporary.remove();
  }
}
