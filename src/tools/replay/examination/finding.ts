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
    | 'database-behind';
  /**
   * What it means for the directory's own server. `fatal`: it does not start, or lacks data if it
   * does. `passed`: it starts with all its data, but history is damaged. `none`: the file is spare,
   * or is made again.
   */
  readonly effect: 'fatal' | 'passed' | 'none';
  readonly text: string;
  /** The same in the words of etcd's own verification, if that has the check. */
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
  'log-torn': 'that is within the last write, as after a crash, and a start removes it',
  'snapshot-file': 'a start does not need it',
  'database-missing': 'a start rebuilds it from the log',
};

/** Describes a finding without effect. */
export function noteOf({ kind, text }: Finding): string {
  return `${text}; ${WHY_HARMLESS[kind]}`;
}
