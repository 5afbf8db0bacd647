import { argumentBytes } from '../../base/argument-bytes.js';
import { EMPTY_BYTES } from '../../base/bytes.js';
import { shownText } from '../../base/shown-key.js';
import { prefixRange } from '../../tools/sources/source.js';
import type { Session } from '../connection/session.js';
import { neitherFileNorKey, type ResolvedKeys } from '../sources/key-or-source.js';
import type { Terminal } from '../terminal/terminal.js';

/**
 * Keeps a mistyped path from passing for a key that does not exist. Call it before the keys are
 * read, and its result afterwards, with the number of keys in the answer.
 * @param readsPast whether the answer may have keys that the cluster no longer has
 * @throws CommandFailure, as does the result
 */
export async function requireInferredKey(
  { session, terminal }: { readonly session: Session; readonly terminal: Terminal },
  keys: ResolvedKeys,
  readsPast = false,
): Promise<(found: number) => void> {
  const isKnown =
    !keys.isInferred ||
    (await hasKey(session, keys).catch((error: unknown) => {
      terminal.error(
        `${shownText(keys.key)} is no file, so it is taken for a key of the cluster\n`,
      );
      throw error;
    }));
  if (!isKnown && !readsPast) throw neitherFileNorKey(keys);
  return (found) => {
    if (!isKnown && found === 0) throw neitherFileNorKey(keys);
  };
}

async function hasKey(session: Session, { key, isPrefix }: ResolvedKeys): Promise<boolean> {
  const bytes = argumentBytes(key);
  const range = isPrefix ? prefixRange(bytes) : { key: bytes, rangeEnd: EMPTY_BYTES };
  const request = { ...range, countOnly: true, serializable: true };
  return (await (await session.client()).kv.range(request, session.deadline())).count > 0;
}
