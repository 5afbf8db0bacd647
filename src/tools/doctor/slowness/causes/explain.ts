/** Names the causes of an incident that were measured, or else the candidates. */

import type { Cause, Comparison, Incident } from '../../incident.js';
import { unexplained } from './candidates.js';
import { slowDisk } from './disk.js';
import { surgeOfLoad } from './load.js';
import { compaction, defragmentation, snapshot } from './maintenance.js';
import { noLeader, secondVoter } from './membership.js';
import { brokenLinks, laggingMember, slowNetwork } from './network.js';
import { crashedMember, pausedProcess } from './process.js';
import { costlyRequests, largeLists } from './requests.js';
import type { Detector, Explanation, Scene } from './scene.js';

/** What a member was asked to do comes before its machine, because work makes a machine look slow. */
const DETECTORS: readonly Detector[] = [
  secondVoter,
  defragmentation,
  largeLists,
  costlyRequests,
  compaction,
  surgeOfLoad,
  crashedMember,
  pausedProcess,
  slowDisk,
  snapshot,
  brokenLinks,
  slowNetwork,
  noLeader,
  laggingMember,
];

export function explain(scene: Scene, comparison: Comparison): Incident['causes'] {
  const found: Explanation[] = [];
  for (const detect of DETECTORS) found.push(...detect(scene, found));
  const major = found.filter(({ isMinor }) => !isMinor);
  const minor = found.filter(({ id }) => major.every((other) => other.id !== id));
  const [first = unexplained(scene, comparison), ...others] = major.map(causeOf);
  return [first, ...others, ...minor.map(causeOf)];
}

function causeOf({ id, title, confidence, evidence, next }: Explanation): Cause {
  const marked = confidence === 'likely' ? `${title} (likely cause)` : title;
  return { id, title: marked, confidence, evidence, next };
}
