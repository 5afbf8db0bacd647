/**
 * A procedure is a series of steps that would hurt a healthy member or its clients. It is advised
 * whole or not at all: a part of it, such as `member add` without `member remove`, does harm of its own.
 */

import type { Advice, Harm, Procedure, Step } from './verdict.js';

export function procedure(harms: readonly Harm[], steps: readonly Step[]): Procedure {
  return { harms, steps };
}

/**
 * Joins procedures, and the steps that make no sense without them, into one procedure with all
 * their harms.
 */
export function allOrNothing(...parts: readonly Advice[]): Procedure {
  return { harms: [...new Set(parts.flatMap(harmsOf))], steps: parts.flatMap(stepsOf) };
}

/** Marks each step of a procedure as one that applies only under a condition. */
export function asOptional({ harms, steps }: Procedure): Procedure {
  return { harms, steps: steps.map((step): Step => ({ ...step, optional: true })) };
}

export function harmsOf(advice: Advice): readonly Harm[] {
  return 'steps' in advice ? advice.harms : [];
}

export function stepsOf(advice: Advice): readonly Step[] {
  return 'steps' in advice ? advice.steps : [advice];
}
