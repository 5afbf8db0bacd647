/**
 * The types of the doctor's results. A rule reads the facts and returns verdicts. A verdict names
 * one cause of trouble, with its evidence and the steps that end it. `doctor -w json` prints
 * verdicts as they are, so the optional fields of a step let a script carry it out.
 */

import type { Shortfall } from '../../base/shortfall.js';
import type { VerdictId } from './catalogue/catalogue.js';
import type { CheckName } from './check-names.js';
import type { Facts } from './facts.js';

/** A change to the settings of a member. */
interface Change {
  /** The name of a flag without dashes, or `image` or `hostPath` in a manifest. */
  readonly setting: string;
  /** Null if the setting is to be removed. */
  readonly value: string | null;
  /** Undefined if the member's settings are not known. */
  readonly file?: string | undefined;
  /** Undefined if the file does not have the setting yet. */
  readonly line?: number | undefined;
}

/** One step that the user should take. */
export interface Step {
  readonly text: string;
  /** The command to paste; undefined if there is none. */
  readonly command?: string | undefined;
  /** A rule to paste into the member's limits file (`serve --limits-file`). */
  readonly rule?: string | undefined;
  /** The name of the member that `change`, `action`, `certificate` and `trust` apply to. */
  readonly member?: string | undefined;
  readonly change?: Change;
  /** `empty` moves the member's data directory aside. */
  readonly action?: 'start' | 'stop' | 'restart' | 'empty';
  /** A certificate to issue for `hosts`, usable both as a server and as a client certificate. */
  readonly certificate?: {
    readonly file?: string | undefined;
    readonly key_file?: string | undefined;
    readonly issuer?: string | undefined;
    readonly hosts: readonly string[];
  };
  /**
   * The certificate of the authority `issuer` must be put into `file`, a member's trusted CA file.
   */
  readonly trust?: { readonly file?: string | undefined; readonly issuer: string };
  /**
   * Set if the step need not be taken: it applies only under a condition, is an alternative to the
   * other steps, or only gives more information.
   */
  readonly optional?: true;
}

/** What a procedure does that would hurt a healthy member or its clients. */
export type Harm = 'remove' | 'empty' | 'restore' | 'kill';

/** Steps that are advised together or not at all. `procedure.ts` builds and joins them. */
export interface Procedure {
  /** All that its steps may do, also those that say it only in words. */
  readonly harms: readonly Harm[];
  readonly steps: readonly Step[];
}

/** A step outside of a procedure does no harm, and makes sense without any procedure. */
export type Advice = Step | Procedure;

/** A fact that must be true for the procedures of a verdict to be right. */
export type Premise =
  | {
      /**
       * `observed`: the doctor has seen it at a server or a port, or in a file. `conclusive`: a server log
       * reports it with a message that has no other explanation.
       */
      readonly basis: 'observed' | 'conclusive';
    }
  | {
      /** `reported`: a server log suggests it. `assumed`: nothing has confirmed it. */
      readonly basis: 'reported' | 'assumed';
      /** Completes "not confirmed: ...". */
      readonly claim: string;
      /** The harmless step that shows whether the claim is true. */
      readonly check: Step;
    };

export const OBSERVED: Premise = { basis: 'observed' };

/** A cause of trouble. */
export interface Verdict {
  /** Name for scripts, such as `quota-full`. */
  readonly id: VerdictId;
  readonly title: string;
  readonly evidence: readonly string[];
  readonly next: readonly Step[];
  /** The names of the members whose trouble it explains. */
  readonly members?: readonly string[];
}

/** One of the five questions whose answers make a cluster healthy. */
export interface Check {
  readonly name: Exclude<CheckName, 'at-rest-keys'>;
  readonly state: 'ok' | 'failed' | 'not-checked' | 'not-applicable';
  /** The evidence, or the reason for which the check was not made. */
  readonly detail: string;
}

/** All that the doctor concludes. The text, the JSON, the exit code and the web UI show this. */
export interface Conclusion {
  readonly verdicts: readonly Verdict[];
  readonly checks: readonly Check[];
  /** Whether nothing has failed. The cluster is known to be healthy only if no check is open, too. */
  readonly isHealthy: boolean;
  /** The checks that apply, but have no result and were not skipped. */
  readonly open: readonly OpenCheck[];
}

export interface OpenCheck extends Shortfall {
  readonly name: CheckName;
}

/** A verdict as a rule returns it, before `evidence-gate.ts` has decided on its procedures. */
export interface DraftVerdict extends Omit<Verdict, 'next'> {
  readonly next: readonly Advice[];
  /** What its procedures rest on. Without premises, no harmful one is advised. */
  readonly premises?: readonly Premise[];
}

/** Detects one kind of problem. The result depends only on the facts. */
export type Rule = (facts: Facts) => readonly DraftVerdict[];

/**
 * A rule that reports a symptom, such as a member that is down. It also gets the verdicts of
 * earlier rules, and stays silent about what those already explain.
 */
export type SymptomRule = (
  facts: Facts,
  causes: readonly DraftVerdict[],
) => readonly DraftVerdict[];
