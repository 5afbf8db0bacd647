/** The layer at which a connection failed. */
export type ConnectionLayer = 'address' | 'dns' | 'proxy' | 'tcp' | 'tls' | 'http2' | 'deadline';

/** The `problem` text for an endpoint that neither refuses the connection nor answers. */
export const SILENCE = 'no answer yet';

/** Why an endpoint cannot be used, in words that help the user. */
export interface ConnectionDiagnosis {
  /** The endpoint as the user wrote it. */
  readonly endpoint: string;
  readonly layer: ConnectionLayer;
  /** What happened, for example `connection refused`. */
  readonly problem: string;
  /** What the user can do about it, if anything. */
  readonly hint?: string;
  /**
   * The message that etcd's own client logs for this failure. Absent if that client has no such
   * message.
   */
  readonly cause?: string;
}

/** Formats a diagnosis as one line: endpoint, problem and hint. */
export function diagnosisText(diagnosis: ConnectionDiagnosis): string {
  const hint = diagnosis.hint === undefined ? '' : ` (${diagnosis.hint})`;
  return `${diagnosis.endpoint}: ${diagnosis.problem}${hint}`;
}
