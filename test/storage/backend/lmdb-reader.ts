/** Pins an LMDB file as an offline tool does, and runs until its parent disconnects. */

import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import { pinLmdbFile } from '../../../src/storage/backend/lmdb-pin.js';

const NEVER_IDLE_MILLIS = 1e9;

const pin = await pinLmdbFile(nodeFs, process.argv[2] ?? '', NEVER_IDLE_MILLIS);
process.on('disconnect', () => process.exit());
process.send?.(pin?.isHeld === true);
