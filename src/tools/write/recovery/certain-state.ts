import { requireNoShortfall } from '../../../base/shortfall.js';
import type { DecodeOptions } from '../../decoding/decode-value.js';
import type { Selection } from '../../decoding/object-selector.js';
import { TimeDoubts } from '../../read/time-doubts.js';
import type { KeySource, SourceRange } from '../../sources/source.js';
import type { SourceState } from '../../sources/source-diff.js';
import {
  chosenStateOf,
  type TimeOptions,
  type WantedState,
} from '../../sources/time/time-report.js';
import { FLAG_REMEDIES, type WritePolicy, withRemedy } from '../write-policy.js';

interface StateRequest
  extends Pick<TimeOptions, 'onNotice'>,
    Pick<WritePolicy, 'allowsIncomplete'> {
  readonly range: SourceRange;
  readonly selection?: Selection | undefined;
  readonly decoding: DecodeOptions;
}

/**
 * Returns the state whose keys are to be written to a cluster.
 * @throws ToolError, also if its time is an estimate, and the wanted keys changed around that time
 */
export async function certainState(
  source: KeySource,
  wanted: WantedState,
  request: StateRequest,
): Promise<SourceState> {
  const { decoding, selection, onNotice, allowsIncomplete } = request;
  const doubts = new TimeDoubts();
  const state = await chosenStateOf(source, wanted, {
    decoding,
    registryPrefix: selection?.registryPrefix,
    onNotice,
    onEstimate: allowsIncomplete ? undefined : doubts.onEstimate,
    writes: true,
  });
  const found = await doubts.shortfalls(source, request);
  requireNoShortfall(
    found.map((each) => withRemedy(each, FLAG_REMEDIES.incomplete)),
    'nothing was written',
  );
  return state;
}
