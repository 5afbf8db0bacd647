import { boolFlag } from '../../base/flags/declaration.js';
import type { StartMember } from '../../tools/backup/making/back-up.js';

/** Flag of the commands that make full backups. */
export const DRILL_FLAG = {
  drill: boolFlag(
    'run a test restore of each full backup before it is encrypted, and compare the stored bytes with those that were sent; needs no private key',
  ),
};

/** Loads the server only when a drill needs it. */
export const startDrillMember: StartMember = async (directory, flags) => {
  const { startPrivateServer } = await import('../../server/private-server.js');
  return startPrivateServer(directory, flags);
};
