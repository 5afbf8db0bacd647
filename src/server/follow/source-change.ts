import { changeOf, hasChange } from '../../client/seen-history.js';
import type { SourceChange } from '../../protocol/proto/gen/etcdkitpb/follow.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import type { FollowParts } from './follow-parts.js';

/** Returns what is stored of the source's last change. */
export function sourceChange(kv: KeyValue, isDelete: boolean): SourceChange {
  const { key, revision, checksum = 0 } = changeOf(kv, isDelete);
  return { key, revision, isDelete, checksum };
}

/** Whether the source has the history that was copied, as far as its last change shows. */
export async function hasSameHistory({ member, source }: FollowParts): Promise<boolean> {
  const { sourceClusterId, revision, lastChange } = member.following.state;
  const position = await source.position();
  if (position.clusterId !== sourceClusterId || position.revision < revision) return false;
  if (lastChange === undefined) return true;
  const checksum = lastChange.isDelete ? undefined : lastChange.checksum;
  return hasChange((request) => source.range(request), { ...lastChange, checksum });
}
