import { errorMessage } from '../../base/errors.js';
import type { Client } from '../../client/client.js';
import type { Session } from '../connection/session.js';
import type { Terminal } from '../terminal/terminal.js';

/**
 * Returns the flag that ties the undo of a write to the cluster's timeline, if the backups of the
 * context tell it. The write is already done, so backups that cannot be read lead only to a warning.
 */
export async function undoTimeline(
  session: Session,
  client: Client,
  terminal: Terminal,
): Promise<string[]> {
  const { backups, identity = [], 'passphrase-file': passphrase } = session.context ?? {};
  if (!Array.isArray(backups) || backups.length === 0) return [];
  const { presentTimeline } = await import('../../tools/write/present-timeline.js');
  try {
    const timeline = await presentTimeline({
      stores: backups,
      hasKey: [identity, passphrase].flat().some(Boolean),
      status: () => client.maintenance.status({ ...session.deadline(), expected: 'any' }),
    });
    return timeline === undefined ? [] : [`--timeline=${timeline}`];
  } catch (error) {
    terminal.error(
      `Warning: the undo names no timeline, so do not use it after a restore: ${errorMessage(error)}\n`,
    );
    return [];
  }
}
