/** A fault in the files of a member. */
export interface Finding {
  readonly kind:
    | 'log-missing'
    | 'log-damaged'
    | 'log-torn'
    | 'log-start-lost'
    | 'log-end-lost'
    | 'snapshot-file'
    | 'database-missing'
    | 'database-damaged'
    | 'database-foreign'
    | 'database-undecided'
    | 'database-unused'
    | 'database-behind';
  /**
   * What the fault means for a server that starts on the directory:
   * - `fatal`: the server does not start, or lacks data if it does.
   * - `passed`: the server starts with all its data, but older parts of the log are damaged.
   * - `none`: the server does not need the file, or makes it again.
   */
  readonly effect: 'fatal' | 'passed' | 'none';
  readonly text: string;
  /** The same fault in the words of etcd's own verification, if etcd checks for it. */
  readonly etcdText?: string | undefined;
}

/** Returns the findings that a command reports as problems. */
export function problemsIn(findings: readonly Finding[]): readonly Finding[] {
  return findings.filter(({ effect }) => effect !== 'none');
}

export function isOfDatabase({ kind }: Finding): boolean {
  return kind.startsWith('database-');
}

const WHY_HARMLESS: Partial<Record<Finding['kind'], string>> = {
  'log-torn':
    'that is within the last write, as after a crash, and the member removes it at startup',
  'snapshot-file': 'the member does not need it to start',
  'database-unused': 'etcdkit renames it at startup',
  'database-missing': 'the member rebuilds it from the log at startup',
};

/** Describes a finding whose effect is `none`, and says why it is harmless. */
export function noteOf({ kind, text }: Finding): string {
  return `${text}; ${WHY_HARMLESS[kind]}`;
}
