import { offerNativeCrc32c } from '../../base/crc32c.js';
import type { FlagValues } from '../../base/flags/declaration.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { loadNativeCrc32c } from '../../base/platform/process/native-crc32c.js';
import { requireNoShortfall } from '../../base/shortfall.js';
import type { ClusterState } from '../../tools/read/cluster-state/cluster-state.js';
import { StoredState } from '../../tools/read/cluster-state/stored-state.js';
import { isEndpoint } from '../../tools/sources/endpoint-text.js';
import { withSource } from '../../tools/sources/open/open-source.js';
import { withProgress } from '../reading.js';
import { failAfterShortfalls } from '../terminal/failure-report.js';
import { namedSource, noticesOn } from './named-source.js';
import { connectedRequest, type Reader } from './open-keys.js';
import { chosenState } from './source-flags.js';
import type { STORED_STATE_FLAGS } from './stored-state-flags.js';

export async function namesFiles(from: string): Promise<boolean> {
  return !(await isEndpoint(nodeFs, from));
}

/**
 * Runs `work` with the state in the files of `--from`, and prints what its answer may lack.
 * @throws CommandFailure, also after `work` if the answer is incomplete
 */
export async function withStoredState(
  reader: Reader & { readonly flags: FlagValues<typeof STORED_STATE_FLAGS> },
  { showsKeys }: { readonly showsKeys: boolean },
  work: (state: ClusterState) => Promise<void>,
): Promise<void> {
  const { terminal, format, flags } = reader;
  offerNativeCrc32c(loadNativeCrc32c);
  const named = namedSource(flags.from, { ...reader, state: chosenState(flags) });
  const request = { ...named, omitsKeys: !showsKeys };
  const options = { walDirectory: request.walDirectory, onNotice: noticesOn(terminal) };
  await withSource(await connectedRequest(reader, request), async (source) => {
    const state = await withProgress(terminal, format, 'reading', (onProgress) =>
      StoredState.open(source, { ...options, onProgress }),
    );
    const shortfalls = async () => (await state.completeness()).shortfalls;
    try {
      await work(state).catch(async (error: unknown) =>
        failAfterShortfalls(error, await shortfalls(), terminal),
      );
      // The other formats leave out a number that is 0.
      if (format === 'fields' && state.header.clusterId === 0n)
        terminal.error('ClusterID, MemberID and RaftTerm are unknown, and shown as 0.\n');
      requireNoShortfall(await shortfalls());
    } finally {
      await state.close();
    }
  });
}
