import { KeyValue } from '../../../src/protocol/proto/gen/mvccpb/kv.js';
import type { Row } from '../../../src/storage/backend/backend.js';
import { encodeRevisionKey } from '../../../src/storage/mvcc/revision-key.js';

/**
 * Makes rows of the bucket `key`. `2a=x` puts `x` into `a` at revision 2, `3a` deletes it, and `4`
 * is the row of a raised revision. `5a=x,2,3` has version 2, and was created at revision 3.
 */
export function rowsOf(text: string): Row[] {
  return [...text.matchAll(/(\d+)([a-z]*)(?:=(\w+))?(?:,(\d+),(\d+))?/g)].map(
    ([, revision, key = '', value, version = 1, created = revision]) => {
      const put = value && {
        value: Buffer.from(value),
        version: Number(version),
        createRevision: Number(created),
        modRevision: Number(revision),
      };
      const row = KeyValue.encode(KeyValue.create({ key: Buffer.from(key), ...put })).finish();
      return [encodeRevisionKey(Number(revision), 0, key !== '' && !value), row];
    },
  );
}
