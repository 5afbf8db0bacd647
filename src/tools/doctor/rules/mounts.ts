/** The doctor's rules for volumes that a member's container has, but cannot use. */

import { volumeAt } from '../../pods/volumes.js';
import { textOf } from '../settings.js';
import { originOf, startStep } from '../settings-advice.js';
import type { ClosedPath } from '../start-facts.js';
import { othersText, type SubjectRule } from '../subjects.js';
import type { Step, Verdict } from '../verdict.js';
import { fileProblem, permissionStep } from './start-resources.js';

/** Reports a data directory or a WAL in a volume that is mounted read-only. */
export const readOnlyMounts: SubjectRule = (subject, facts) => {
  const { name, settings, condition } = subject;
  if (settings === undefined || condition !== 'stopped') return [];
  return ['data-dir', 'wal-dir'].flatMap((setting): Verdict[] => {
    const path = textOf(settings, setting);
    const volume = path?.startsWith('/') ? volumeAt(settings.volumes ?? [], path) : undefined;
    if (!volume?.isReadOnly) return [];
    const text = `In ${originOf(subject) ?? settings.file}, make the volume at ${volume.mountPath} writable`;
    return [
      {
        id: 'file-unusable',
        title: `${name} cannot start: ${path} (--${setting}) is mounted read-only`,
        evidence: othersText(facts, subject),
        next: [{ text }, startStep(subject, 'start')],
      },
    ];
  });
};

/** Reports mounted files whose owner and mode keep the container's user out. */
export const closedMounts: SubjectRule = (subject, facts) => {
  const { name, settings, condition, log } = subject;
  const closed = settings?.closedPaths ?? [];
  const [first, ...others] = closed;
  if (first === undefined || condition !== 'stopped') return [];
  return [
    {
      id: 'file-unusable',
      // The cause is only likely, so the server log may still name another.
      members: log === undefined ? [name] : [],
      title: `${name} probably cannot start: ${problemOf(first)}`,
      evidence: [
        ...others.map(problemOf),
        `not confirmed: that the container's user, ${first.user}, has the same id on this machine, which is not the case with rootless containers, userns-remap or Docker Desktop`,
        ...othersText(facts, subject),
      ],
      next: [...closed.map(remedyOf), startStep(subject, 'start')],
    },
  ];
};

function problemOf(closed: ClosedPath): string {
  return fileProblem({ ...closed, fault: 'denied' });
}

function remedyOf(closed: ClosedPath): Step {
  const step = permissionStep(closed.user, closed);
  return { ...step, text: `${step.text}, if the id is the same`, optional: true };
}
