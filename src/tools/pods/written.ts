/** Parts of a file of settings, each with the line that has it, so that advice can name that line. */

/** A line in a file of settings. */
export interface Place {
  readonly file: string;
  readonly line: number;
}

/** A line that systemd or the kubelet takes otherwise than its author has meant it. */
export interface Misreading extends Place {
  readonly problem: string;
  /** Completes "In FILE, line N, ...". */
  readonly remedy: string;
}

/** One word of a command line, without its quotes, and where it is written. */
export interface Word extends Place {
  readonly text: string;
}

export interface Variable extends Place {
  readonly name: string;
  /** Undefined if it is only known when the program starts. */
  readonly value: string | undefined;
}
