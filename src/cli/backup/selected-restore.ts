import type { Selection } from '../../tools/decoding/object-selector.js';
import type { SourceOptions } from '../../tools/sources/open/open-source.js';
import { olderBackups } from '../../tools/sources/open/stored-history.js';
import { requireSound } from '../../tools/sources/source-damage.js';
import { selectionScope } from '../kubernetes/selection-flags.js';
import { restoreSelection } from '../write/restore-objects.js';
import { writeTarget } from '../write/write-target.js';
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
  const { snapshot, session, source: backup } = options;
  const scope = selectionScope(selection);
  const target = await writeTarget(session, options, options.terminal, scope);
  const source = await backup.keys({
    name: snapshot.isChosen ? `the backup ${snapshot.manifest?.name}` : backup.name,
    scope,
    checksHash: snapshot.manifest === undefined,
  });
  const revision = sourceOptions.state?.revision;
  const olderSources = olderBackups(backup.name, sourceOptions);
  const request = { selection, source, revision, olderSources, requireSound };
  await restoreSelection(request, target);
}
