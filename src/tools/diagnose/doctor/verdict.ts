import type { Facts } from './facts.js';

/** One step that the user should take. */
export interface Step {
  readonly text: string;
  /** The command to paste; undefined if there is none. */
  readonly command?: string | undefined;
  /** A rule to paste into the limits file. */
  readonly rule?: string | undefined;
}

/** A cause of trouble. */
export interface Verdict {
  /** Name for scripts, such as `quota-full`. */
  readonly id: string;
  readonly title: string;
  readonly evidence: readonly string[];
  readonly next: readonly Step[];
}

/** Detects one kind of problem. The result depends only on the facts. */
export type Rule = (facts: Facts) => readonly Verdict[];
