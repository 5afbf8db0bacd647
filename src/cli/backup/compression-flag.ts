import { valueFlag } from '../../base/flags/declaration.js';
import { COMPRESSION_TYPE, DEFAULT_COMPRESSION } from '../../tools/archives/compression-kind.js';

/** Flag of the commands that make full backups. */
export const COMPRESSION_FLAG = {
  compression: valueFlag(
    COMPRESSION_TYPE,
    DEFAULT_COMPRESSION,
    'how to compress full backups: zstd (NAME.db.zst), or gzip (NAME.db.gz), which is slower',
  ),
};
