import { requireNoShortfall } from '../../base/shortfall.js';
import type { DecodeOptions } from '../../tools/decoding/decode-value.js';
import type { Selection } from '../../tools/decoding/object-selector.js';
import { hasManifests } from '../../tools/sources/open/stored-history.js';
import type { KeySource } from '../../tools/sources/source.js';
import type { SourceState } from '../../tools/sources/source-diff.js';
import { chosenStateOf, type WantedState } from '../../tools/sources/time/time-report.js';
import { selectionScope } from '../kubernetes/selection-flags.js';
import type { Terminal } from '../terminal/terminal.js';
import { noticesOn } from './named-source.js';
import type { ChosenState } from './source-flags.js';

/**
 * Decides at which step a `--time` is resolved. The manifests in a store record the times of its
 * backups, so the time stays in `state`, and picks the backup when the store is opened. For any
 * other source the time is returned as `moment`. That source is opened first, and the revision at
 * that time is then estimated from its contents.
 * @param name the path or URL of the source; undefined for the cluster of `--endpoints`, and for
 *   several joined sources
 */
export async function wantedState(
  name: string | undefined,
  state: ChosenState,
): Promise<WantedState> {
  const { timeMillis: millis, ageMillis } = state;
  if (millis === undefined) return { state };
  if (name !== undefined) {
    if (await hasManifests(name)) return { state };
  }
  return { state: {}, moment: { millis, ageMillis } };
}

interface TimeContext {
  readonly terminal: Terminal;
  readonly selection: Selection;
  readonly decoding: DecodeOptions;
}

/**
 * Returns an open source together with the revision that the user has chosen, for a command that
 * writes Kubernetes objects to files.
 * @throws ToolError, also if a time is estimated, and selected objects changed within its bounds
 */
export async function stateAt(
  source: KeySource,
  wanted: WantedState,
  { terminal, selection, decoding }: TimeContext,
): Promise<SourceState> {
  const { TimeDoubts } = await import('../../tools/read/time-doubts.js');
  const doubts = new TimeDoubts();
  const state = await chosenStateOf(source, wanted, {
    decoding,
    registryPrefix: selection.registryPrefix,
    onNotice: noticesOn(terminal),
    onEstimate: doubts.onEstimate,
  });
  const asked = { range: selectionScope(selection), selection, decoding };
  requireNoShortfall(await doubts.shortfalls(source, asked), 'nothing was written');
  return state;
}
