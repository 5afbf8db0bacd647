import { nodeFs } from '../../base/platform/files/node-fs.js';
import type { Selection } from '../../tools/kubernetes/object-selector.js';
import { ClusterSource } from '../../tools/sources/cluster-source.js';
import { DatabaseSource } from '../../tools/sources/database-source.js';
import { requireSound } from '../files/source-damage.js';
import { restoreSelection } from '../kubernetes/restore-objects.js';
import { selectionScope } from '../kubernetes/selection-flags.js';
import type { SourceOptions } from './named-source.js';
import { olderBackups } from './older-backups.js';
import type { PutBackOptions } from './partial-restore.js';

/**
 * Restores selected Kubernetes objects from a backup into a running cluster.
 * @param location the file, directory or bucket that the user named
 * @throws CommandFailure
 */
export async function putBackSelection(
  selection: Selection,
  location: string,
  sourceOptions: SourceOptions,
  options: PutBackOptions,
): Promise<void> {
  const { snapshot, flags, session, directory } = options;
  const scope = selectionScope(selection);
  const client = await session.client(flags.into.split(','));
  const callOptions = () => session.deadline();
  const cluster = new ClusterSource({ client, name: flags.into, callOptions, scope });
  const source = await DatabaseSource.open({
    fs: nodeFs,
    path: snapshot.path,
    name: snapshot.isChosen ? `the backup ${snapshot.manifest?.name}` : location,
    temporary: directory,
    scope,
    checksHash: snapshot.manifest === undefined,
  });
  try {
    const revision = sourceOptions.state?.revision;
    const olderSources = olderBackups(location, sourceOptions);
    const request = { selection, source, revision, olderSources, requireSound };
    await restoreSelection(request, { ...options, cluster, client });
  } finally {
    await source.close();
  }
}
