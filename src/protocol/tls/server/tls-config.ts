/**
 * TLS settings of the client or the peer listeners. Paths that were not given are empty strings.
 */
export interface TlsConfig {
  readonly certFile: string;
  readonly keyFile: string;
  /** Certificate for outgoing connections. If empty, `certFile` and `keyFile` are used. */
  readonly clientCertFile: string;
  readonly clientKeyFile: string;
  readonly trustedCaFile: string;
  readonly clientCertAuth: boolean;
  readonly crlFile: string;
  readonly allowedCommonNames: readonly string[];
  readonly allowedHostnames: readonly string[];
  /** Whether to generate a certificate if no certificate is given. */
  readonly isAutomatic: boolean;
  /**
   * Validity of a generated certificate in years. 0 is an error if a certificate has to be
   * generated.
   */
  readonly selfSignedYears: number;
  readonly skipClientSanVerification: boolean;
  /** Go names of the cipher suites, in order. An empty list selects OpenSSL's default. */
  readonly cipherSuites: readonly string[];
  readonly minVersion: TlsVersion;
  readonly maxVersion: TlsVersion;
}

export type TlsVersion = 'TLSv1.2' | 'TLSv1.3';
