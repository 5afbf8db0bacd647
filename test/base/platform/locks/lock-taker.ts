/** Takes the lock of a directory, reports the result, and runs until its parent disconnects. */

import { acquireDirectoryLock } from '../../../../src/base/platform/locks/directory-lock.js';

setInterval(() => {}, 1000);
process.on('disconnect', () => process.exit());
acquireDirectoryLock(process.argv[2] ?? '').then(
  () => process.send?.('locked'),
  (error: Error) => process.send?.(error.name),
);
