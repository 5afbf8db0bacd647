import { handshakeErrorText } from '../protocol/tls/go-tls-errors.js';
import { formatIp } from '../protocol/tls/x509/ip-address.js';
import {
  CertificateError,
  type CertificateFault,
} from '../protocol/tls/x509/verify-certificate.js';
import type { ConnectionDiagnosis, ConnectionLayer } from './diagnosis.js';

/** The stage at which a connection attempt failed. */
export type ConnectionStage = 'tcp' | 'tls' | 'http2';

interface Finding {
  readonly layer: ConnectionLayer;
  readonly problem: string;
  readonly hint?: string;
}

const CHECK_CA = 'give the CA that signed it with --cacert';

const NO_COMMON_VERSION: Finding = {
  layer: 'tls',
  problem: 'the server and this client have no TLS version in common',
  hint: 'the client supports 1.2 and 1.3; check --tls-min-version and --tls-max-version of the server',
};

const PLAINTEXT: Finding = {
  layer: 'tls',
  problem: 'the server does not speak TLS',
  hint: 'use an http:// endpoint',
};

const BY_CODE: Readonly<Record<string, Finding>> = {
  ECONNREFUSED: {
    layer: 'tcp',
    problem: 'connection refused',
    hint: 'is the server running and listening there?',
  },
  ENOENT: { layer: 'tcp', problem: 'no such socket file' },
  EACCES: { layer: 'tcp', problem: 'permission denied' },
  ETIMEDOUT: { layer: 'tcp', problem: 'connection timed out', hint: 'firewall or wrong address?' },
  EHOSTUNREACH: { layer: 'tcp', problem: 'no route to host' },
  ENETUNREACH: { layer: 'tcp', problem: 'network is unreachable' },
  ENOTFOUND: { layer: 'dns', problem: 'no such host', hint: 'check the name in --endpoints' },
  EAI_AGAIN: { layer: 'dns', problem: 'name resolution failed', hint: 'is DNS reachable?' },
  ERR_SSL_WRONG_VERSION_NUMBER: PLAINTEXT,
  ERR_SSL_PACKET_LENGTH_TOO_LONG: PLAINTEXT,
  ERR_SSL_UNSUPPORTED_PROTOCOL: NO_COMMON_VERSION,
};

const UNKNOWN_AUTHORITY: Finding = {
  layer: 'tls',
  problem: "the server's certificate is signed by an unknown authority",
  hint: CHECK_CA,
};

/** Problems with a server's certificate. */
const BY_FAULT: Readonly<Record<Exclude<CertificateFault, 'host' | 'other'>, Finding>> = {
  'unknown-authority': UNKNOWN_AUTHORITY,
  'self-signed': {
    layer: 'tls',
    problem: "the server's certificate is self-signed",
    hint: CHECK_CA,
  },
  expired: {
    layer: 'tls',
    problem: "the server's certificate has expired",
    hint: 'it has to be renewed on the server, unless the clock here is wrong; `etcdkit cert inspect` shows it',
  },
  'not-yet-valid': {
    layer: 'tls',
    problem: "the server's certificate is not valid yet",
    hint: 'is the clock right, here and on the server?',
  },
  purpose: {
    layer: 'tls',
    problem: "the server's certificate is not meant for servers",
    hint: 'it needs the extended key usage serverAuth',
  },
};

/**
 * Problems that a server reports with a TLS alert. The key is the last part of OpenSSL's error
 * code.
 */
const BY_ALERT: Readonly<Record<string, Finding>> = {
  CERTIFICATE_REQUIRED: {
    layer: 'tls',
    problem: 'the server requires a client certificate',
    hint: 'give --cert and --key',
  },
  UNKNOWN_CA: {
    layer: 'tls',
    problem: 'the server does not trust our client certificate',
    hint: 'use --cert and --key with a certificate that a CA in --trusted-ca-file of the server has signed',
  },
  BAD_CERTIFICATE: {
    layer: 'tls',
    problem: 'the server wants a client certificate that it trusts',
    hint: 'give --cert and --key',
  },
  CERTIFICATE_EXPIRED: {
    layer: 'tls',
    problem: 'the server says that our client certificate has expired',
    hint: 'give a newer one with --cert and --key',
  },
  CERTIFICATE_REVOKED: {
    layer: 'tls',
    problem: 'the server says that our client certificate is revoked',
    hint: 'give another one with --cert and --key',
  },
  HANDSHAKE_FAILURE: {
    layer: 'tls',
    problem: 'the server refused the TLS handshake',
    hint: 'it may require a client certificate (--cert and --key), or have no cipher suite in common with us',
  },
  PROTOCOL_VERSION: NO_COMMON_VERSION,
};

/**
 * Extracts the alert from OpenSSL's error code, whose prefix depends on the versions of TLS and
 * OpenSSL.
 */
const ALERT_CODE = /^ERR_SSL_(?:SSLV3|TLSV1|TLSV13|SSL\/TLS)_ALERT_(.+)$/;

/**
 * Go servers send the same alert whether the client's certificate is missing or rejected.
 */
const NOT_ACCEPTED: Finding = {
  layer: 'tls',
  problem: 'the server does not accept our client certificate',
  hint: 'it may have expired, be revoked, or be signed by an authority that the server does not trust: see --cert and --key',
};

function findingOf(
  error: NodeJS.ErrnoException | undefined,
  { hasCertificate }: AttemptFacts,
): Finding | undefined {
  if (error instanceof CertificateError) return certificateFinding(error);
  const code = error?.code ?? '';
  const alert = ALERT_CODE.exec(code)?.[1];
  if (alert === 'BAD_CERTIFICATE' && hasCertificate) return NOT_ACCEPTED;
  return alert === undefined ? BY_CODE[code] : BY_ALERT[alert];
}

function certificateFinding(error: CertificateError): Finding {
  if (error.fault === 'host') return wrongName(error);
  if (error.fault !== 'other') return BY_FAULT[error.fault];
  return { layer: 'tls', problem: `the server's certificate is not accepted: ${error.reason}` };
}

function wrongName({ certificate, host = 'this host name' }: CertificateError): Finding {
  const names = [
    ...(certificate?.dnsNames ?? []).map((name) => `DNS:${name}`),
    ...(certificate?.ipAddresses ?? []).map((address) => `IP Address:${formatIp(address)}`),
  ].join(', ');
  const commonName = certificate?.subject.commonName ?? '';
  const nothing = commonName === '' ? '' : ' except in the common name, which is ignored';
  return {
    layer: 'tls',
    problem:
      names === ''
        ? `the server's certificate is not valid for ${host}: it names no host${nothing}`
        : `the server's certificate is not valid for ${host}, only for ${names}`,
    hint: 'use a name that it is valid for in --endpoints, or have the certificate issued for this one',
  };
}

/** Returns whether a connection ended without an error that gives the reason. */
export function hasEnded(error: NodeJS.ErrnoException | undefined): boolean {
  return error === undefined || error.code === 'ECONNRESET';
}

/** Facts about a connection attempt other than its error. */
export interface AttemptFacts {
  readonly secure: boolean;
  /** Whether the client has a certificate. */
  readonly hasCertificate: boolean;
}

/** Determines why a connection attempt failed. `stage` is how far the attempt got. */
export function diagnoseFailure(
  endpoint: string,
  stage: ConnectionStage,
  error: Error | undefined,
  facts: AttemptFacts = { secure: false, hasCertificate: false },
): ConnectionDiagnosis {
  const cause = causeText(stage, error, facts);
  const diagnosis = diagnose(endpoint, stage, error, facts);
  return cause === undefined ? diagnosis : { ...diagnosis, cause };
}

/**
 * Returns the message that etcd's own client logs. That client has such a message only for TLS
 * connections.
 */
function causeText(
  stage: ConnectionStage,
  error: NodeJS.ErrnoException | undefined,
  { secure }: AttemptFacts,
): string | undefined {
  if (!secure || stage === 'tcp') return undefined;
  const text = error === undefined ? 'EOF' : handshakeErrorText(error);
  return stage === 'tls'
    ? `transport: authentication handshake failed: ${text}`
    : `error reading server preface: ${text}`;
}

function diagnose(
  endpoint: string,
  stage: ConnectionStage,
  error: Error | undefined,
  facts: AttemptFacts,
): ConnectionDiagnosis {
  const finding = findingOf(error, facts);
  if (finding !== undefined) return { endpoint, ...finding };
  if (facts.secure && (stage === 'http2' || (stage === 'tls' && hasEnded(error)))) {
    // With TLS 1.3 the server checks the client's certificate after the client has completed the
    // handshake, so a rejection can arrive in the HTTP/2 stage.
    return {
      endpoint,
      layer: 'tls',
      problem: `the server ended the connection ${stage === 'tls' ? 'in' : 'right after'} the TLS handshake`,
      hint: facts.hasCertificate
        ? 'it may not accept our client certificate: see --cert and --key'
        : 'it may require a client certificate: give --cert and --key',
    };
  }
  if (stage === 'http2') {
    return {
      endpoint,
      layer: 'http2',
      problem: 'the connection was closed before the server spoke HTTP/2',
    };
  }
  return { endpoint, layer: stage, problem: error?.message ?? 'connection closed' };
}

const TLS_ALERT_RECORD = 0x15;
const TLS_MAJOR_VERSION = 0x03;

/** Returns true if `error` is a TLS alert. Only a TLS server sends one. */
export function isTlsAlert(error: NodeJS.ErrnoException): boolean {
  return error.code?.includes('_ALERT_') ?? false;
}

export function tlsExpected(endpoint: string): ConnectionDiagnosis {
  return {
    endpoint,
    layer: 'tls',
    problem: 'the server expects TLS',
    hint: 'use an https:// endpoint, with --cacert and perhaps --cert and --key',
  };
}

export function proxyFailure(endpoint: string, problem: string): ConnectionDiagnosis {
  return { endpoint, layer: 'proxy', problem, hint: 'see HTTPS_PROXY and NO_PROXY' };
}

export function plaintextExpected(endpoint: string): ConnectionDiagnosis {
  return { endpoint, ...PLAINTEXT };
}

const FRAME_HEADER_BYTES = 9;
const SETTINGS_FRAME = 0x04;

/**
 * Returns true if the bytes are a plaintext answer: an HTTP/2 SETTINGS frame or an HTTP/1 response.
 */
export function isPlaintext(bytes: Buffer): boolean {
  const isSettings = bytes.length >= FRAME_HEADER_BYTES && bytes[3] === SETTINGS_FRAME;
  return isSettings || isHttp1(bytes);
}

function isHttp1(bytes: Buffer): boolean {
  return bytes.subarray(0, 5).toString('latin1') === 'HTTP/';
}

/** Determines from the first bytes why a server does not accept plaintext HTTP/2. */
export function diagnoseFirstBytes(endpoint: string, bytes: Buffer): ConnectionDiagnosis {
  if (bytes[0] === TLS_ALERT_RECORD && bytes[1] === TLS_MAJOR_VERSION) return tlsExpected(endpoint);
  if (isHttp1(bytes)) {
    return {
      endpoint,
      layer: 'http2',
      problem: 'the server speaks HTTP/1 and not gRPC',
      hint: 'is this the client port?',
    };
  }
  return {
    endpoint,
    layer: 'http2',
    problem: 'the server closed the connection without speaking HTTP/2',
    hint: 'it may expect TLS (https://), or this is not an etcd client port',
  };
}
