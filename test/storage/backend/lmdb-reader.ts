/** Pins an LMDB file as an offline tool does, and runs until its parent disconnects. */

import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import { pinLmdbFile } from '../../../src/storage/backend/lmdb-pin.js';

const pin = await pinLmdbFile(nodeFs, process.argv[2] ?? '');
process.on('disconnect', () => void pin?.release());
process.send?.(pin !== undefined);
