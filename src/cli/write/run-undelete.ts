import type { Selection } from '../../tools/decoding/object-selector.js';
import { requireSound } from '../../tools/sources/completeness.js';
import type { KeySource, SourceRange } from '../../tools/sources/source.js';
import type { SourceState } from '../../tools/sources/source-diff.js';
import { rangeCoverage } from '../../tools/write/actions/coverage.js';
import { planKeyRestore } from '../../tools/write/key-restore-plan.js';
import type { Undeletion } from '../../tools/write/undelete-choice.js';
import type { WriteReport } from '../../tools/write/write-report.js';
import { tellLeftOut } from './left-out.js';
import {
  objectListeners,
  objectOptions,
  objectsJson,
  restoreSelection,
} from './restore-objects.js';
import { runRevert, wholeRequest } from './run-revert.js';
import { countsSummary, printReport, runWrite } from './write-keys.js';
import type { WriteTarget } from './write-target.js';

interface UndeleteRun {
  readonly source: KeySource;
  readonly range: SourceRange;
  readonly selection: Selection | undefined;
}

/**
 * Brings back what `chooseUndeletion` has chosen for the command `undelete`, and prints the result.
 * Unlike `revert`, it does not ask first.
 * @throws CommandFailure, also if something could not be restored
 */
export function runUndelete(
  choice: Undeletion,
  run: UndeleteRun,
  target: WriteTarget,
): Promise<WriteReport> {
  const { source, selection } = run;
  const deletions = { source, selection, onlyDeletions: true, asks: false };
  switch (choice.kind) {
    case 'deletions':
      return runRevert({ ...choice, ...deletions }, target);
    case 'keys':
      return restoreKeys(choice.state, run, target);
    case 'objects':
      return restoreSelection({ ...choice, source, requireSound }, target, (runs) =>
        runRevert(wholeRequest(deletions, runs), target),
      );
  }
}

async function restoreKeys(
  from: SourceState,
  { range }: UndeleteRun,
  target: WriteTarget,
): Promise<WriteReport> {
  const plan = await planKeyRestore({
    ...target,
    from,
    into: target.cluster,
    range,
    replaces: target.overwrites ? 'all' : 'nothing',
    objects: objectOptions(target),
    objectsIfIn: 'source',
    keepsLeasedObjects: target.lostLeases !== 'skip',
  });
  const report = await runWrite(plan, { ...target, ...objectListeners(target, true) });
  await printReport(report, countsSummary(report, 'restored', objectsJson(report)), target);
  if (report.isStopped) report.requireComplete();
  await tellLeftOut(
    {
      source: from.source,
      revision: from.source === target.cluster ? plan.revision : undefined,
      coverage: () => rangeCoverage(from, range),
    },
    target,
  );
  report.requireComplete();
  return report;
}
