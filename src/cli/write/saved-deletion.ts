import { isErrno, isSystemError } from '../../base/platform/errno.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { type WholeFile, withWholeFile } from '../../base/platform/files/whole-file.js';
import type { CallOptions } from '../../client/caller.js';
import type { Client } from '../../client/client.js';
import { compare, operation } from '../../client/transactions.js';
import type {
  DeleteRangeRequest,
  DeleteRangeResponse,
} from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { ClusterSource } from '../../tools/sources/cluster-source.js';
import { LastingState } from '../../tools/sources/lasting-state.js';
import type { SourceRange } from '../../tools/sources/source.js';
import { CommandFailure, ExitCode } from '../exit.js';
import { fileFailure } from '../file-failure.js';
import { encodeRecord, recordText } from '../output/key-records.js';

/**
 * Maximum number of attempts to save and delete. An attempt fails if a key changes between the two
 * steps.
 */
const MAX_ATTEMPTS = 5;

export interface SavedDeletionOptions {
  readonly client: Client;
  readonly callOptions: () => CallOptions;
  /** A file that does not exist yet. */
  readonly path: string;
}

/**
 * Does the work of `del --save-to`.
 *
 * Saves the keys of a range to a file of JSON lines and then deletes them. If a key changes between
 * the two steps, nothing is deleted and both steps are repeated. The file therefore always contains
 * everything that was deleted.
 * @throws CommandFailure, RpcError
 */
export async function deleteSaved(
  request: DeleteRangeRequest,
  { client, callOptions, path }: SavedDeletionOptions,
): Promise<DeleteRangeResponse> {
  try {
    for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
      const source = new ClusterSource({ client, callOptions, name: '' });
      const revision = await withWholeFile(nodeFs, path, { isNew: attempt === 0 }, (file) =>
        save(file, source, request),
      );
      const unchanged = compare(request.key, 'modRevision', '<', revision + 1, request.rangeEnd);
      const { header, responses } = await client.kv.txn(
        { compare: [unchanged], success: [operation.deleteRange(request)] },
        callOptions(),
      );
      const response = responses[0]?.response;
      if (response?.$case === 'responseDeleteRange') return { ...response.value, header };
    }
  } catch (error) {
    if (!isSystemError(error)) throw error;
    if (!isErrno(error, 'EEXIST')) throw fileFailure(error.syscall ?? 'write', path, error);
    throw new CommandFailure(ExitCode.Io, `${path} exists already`, { cause: error });
  }
  const message = 'nothing was deleted: the keys changed after every attempt to save them';
  throw new CommandFailure(ExitCode.Error, message);
}

/**
 * Writes all keys of a range to `file`, between a header and a summary, by which `import` notices a
 * copy that is cut off. Returns the revision at which the keys were read.
 */
async function save(
  file: WholeFile,
  source: ClusterSource,
  { key, rangeEnd }: SourceRange,
): Promise<number> {
  // A loss does no harm: a key that has changed fails the comparison, and a deleted one needs no copy.
  const state = new LastingState(source, { range: { key, rangeEnd } });
  let keys = 0;
  await file.write([Buffer.from(recordText({ header: { ends_with: 'summary' } }, 'jsonl'))]);
  for await (const { keyValues } of state.pages()) {
    await file.write(keyValues.map((each) => Buffer.from(`${encodeRecord(each)}\n`)));
    keys += keyValues.length;
  }
  const { revision } = state;
  await file.write([Buffer.from(recordText({ summary: { keys, revision } }, 'jsonl'))]);
  return revision;
}
