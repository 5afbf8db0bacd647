import { valueFlag } from '../../base/flags/declaration.js';
import { COMPRESSION_TYPE } from '../../tools/archives/compression-kind.js';

/** Flag of the commands that make full backups. */
export const COMPRESSION_FLAG = {
  compression: valueFlag(
    COMPRESSION_TYPE,
    'gzip',
    'how to compress full backups: gzip (NAME.db.gz), or zstd (NAME.db.zst), which is several times faster',
  ),
};
