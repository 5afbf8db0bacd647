import type { Selection } from '../../tools/decoding/object-selector.js';
import { ClusterSource } from '../../tools/sources/cluster-source.js';
import type { SourceOptions } from '../../tools/sources/open/open-source.js';
import { olderBackups } from '../../tools/sources/open/stored-history.js';
import { requireSound } from '../../tools/sources/source-damage.js';
import { restoreSelection } from '../kubernetes/restore-objects.js';
import { selectionScope } from '../kubernetes/selection-flags.js';
import type { PutBackOptions } from './partial-restore.js';

/**
 * Restores selected Kubernetes objects from a backup into a running cluster.
 * @throws CommandFailure
 */
export async function putBackSelection(
  selection: Selection,
  sourceOptions: SourceOptions,
  options: PutBackOptions,
): Promise<void> {
  const { snapshot, flags, session, source: backup } = options;
  const scope = selectionScope(selection);
  const client = await session.client(flags.into.split(','));
  const callOptions = () => session.deadline();
  const cluster = new ClusterSource({ client, name: flags.into, callOptions, scope });
  const source = await backup.keys({
    name: snapshot.isChosen ? `the backup ${snapshot.manifest?.name}` : backup.name,
    scope,
    checksHash: snapshot.manifest === undefined,
  });
  const revision = sourceOptions.state?.revision;
  const olderSources = olderBackups(backup.name, sourceOptions);
  const request = { selection, source, revision, olderSources, requireSound };
  await restoreSelection(request, { ...options, cluster, client });
}
