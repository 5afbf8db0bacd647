/** The type of a flag, which decides how its value is parsed. */
export type FlagKind =
  | 'string'
  | 'bool'
  | 'uint'
  | 'uint32'
  | 'uint64'
  | 'int'
  | 'int64'
  /** Go duration text; nanoseconds in the configuration file. */
  | 'duration'
  /** Comma-separated URLs, sorted and without duplicates. */
  | 'urls'
  /** Comma-separated list, sorted and without duplicates. */
  | 'uniqueList'
  /** Comma-separated list in the given order. */
  | 'list'
  /** One of `choices`. */
  | 'choice'
  /** Comma-separated list of `choices`. */
  | 'choices'
  /** `*` or a list of URLs. */
  | 'origins'
  | 'featureGates'
  /** Accepted with any value, without effect. */
  | 'ignored';

export type FlagSection =
  | 'Member'
  | 'Clustering'
  | 'Security'
  | 'Logging, monitoring and tracing'
  | 'Features'
  | 'Other';

export interface FlagSpec {
  readonly name: string;
  readonly kind: FlagKind;
  readonly section: FlagSection;
  /** The default as it would be written on the command line. */
  readonly defaultText: string;
  /**
   * Path in the configuration file, with dots between the levels; undefined if the file cannot set
   * this flag.
   */
  readonly yaml: string | undefined;
  /**
   * The first etcd release with this flag, or several releases if the flag was back-ported. Empty
   * if etcd does not have the flag.
   */
  readonly since: string;
  readonly help: string;
  readonly choices: readonly string[];
}

/**
 * A row of the flag table: kind, default, YAML path, first release, help text and choices. A YAML
 * path of `=` stands for the flag's name, and an empty path means that the flag has no YAML path.
 */
export type FlagRow = readonly [FlagKind, string, string, string, string, (readonly string[])?];

export type FlagRows = Readonly<Record<string, FlagRow>>;

/**
 * Returns whether a flag refuses an empty value. etcd's flags do not. For ours, a variable that is
 * not set would silently turn off backups, their encryption or the audit log.
 */
export function refusesEmpty(spec: FlagSpec): boolean {
  return spec.since === '' && spec.kind === 'string';
}

export const EMPTY_REFUSAL = 'it must not be empty; give it a value or leave it out';
