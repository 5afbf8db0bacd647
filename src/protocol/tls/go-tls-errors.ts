/** Go's texts for TLS alerts. */
const ALERTS: Readonly<Record<string, string>> = {
  UNEXPECTED_MESSAGE: 'unexpected message',
  BAD_RECORD_MAC: 'bad record MAC',
  HANDSHAKE_FAILURE: 'handshake failure',
  BAD_CERTIFICATE: 'bad certificate',
  UNSUPPORTED_CERTIFICATE: 'unsupported certificate',
  CERTIFICATE_REVOKED: 'revoked certificate',
  CERTIFICATE_EXPIRED: 'expired certificate',
  CERTIFICATE_UNKNOWN: 'unknown certificate',
  ILLEGAL_PARAMETER: 'illegal parameter',
  UNKNOWN_CA: 'unknown certificate authority',
  ACCESS_DENIED: 'access denied',
  DECODE_ERROR: 'error decoding message',
  DECRYPT_ERROR: 'error decrypting message',
  PROTOCOL_VERSION: 'protocol version not supported',
  INSUFFICIENT_SECURITY: 'insufficient security level',
  INTERNAL_ERROR: 'internal error',
  USER_CANCELLED: 'user canceled',
  NO_RENEGOTIATION: 'no renegotiation',
  CERTIFICATE_REQUIRED: 'certificate required',
  NO_APPLICATION_PROTOCOL: 'no application protocol',
};

const NO_HANDSHAKE = 'tls: first record does not look like a TLS handshake';

const LOCAL: Readonly<Record<string, string>> = {
  ERR_SSL_PEER_DID_NOT_RETURN_A_CERTIFICATE: "tls: client didn't provide a certificate",
  ERR_SSL_WRONG_VERSION_NUMBER: NO_HANDSHAKE,
  ERR_SSL_HTTP_REQUEST: NO_HANDSHAKE,
  ERR_SSL_HTTPS_PROXY_REQUEST: NO_HANDSHAKE,
  ERR_SSL_PACKET_LENGTH_TOO_LONG: NO_HANDSHAKE,
  ERR_SSL_UNSUPPORTED_PROTOCOL: 'tls: client offered only unsupported versions',
  ERR_SSL_NO_SHARED_CIPHER: 'tls: no cipher suite supported by both client and server',
  ERR_SSL_NO_APPLICATION_PROTOCOL: 'tls: client requested unsupported application protocols',
  ERR_TLS_HANDSHAKE_TIMEOUT: 'i/o timeout',
  ECONNRESET: 'EOF',
};

/**
 * OpenSSL's error code for a received alert. The prefix depends on the TLS and OpenSSL versions.
 */
const ALERT_CODE = /^ERR_SSL_(?:SSLV3|TLSV1|TLSV13|SSL\/TLS)_ALERT_(.+)$/;

/** Whether the other side rejected our certificate or requires a client certificate. */
export function isCertificateAlert({ code = '' }: NodeJS.ErrnoException): boolean {
  return /CERTIFICATE|UNKNOWN_CA/.test(ALERT_CODE.exec(code)?.[1] ?? '');
}

/** Replaces the message of an OpenSSL error with Go's text. Other errors stay unchanged. */
export function putInGoWords(error: NodeJS.ErrnoException): void {
  if (error.code?.startsWith('ERR_SSL_')) error.message = handshakeErrorText(error);
}

/** Returns Go's text for a failed TLS handshake, or the error's own message if Go has no text. */
export function handshakeErrorText(error: NodeJS.ErrnoException): string {
  const code = error.code ?? '';
  const alert = ALERT_CODE.exec(code)?.[1];
  if (alert !== undefined) {
    return `remote error: tls: ${ALERTS[alert] ?? alert.toLowerCase().replaceAll('_', ' ')}`;
  }
  return LOCAL[code] ?? error.message;
}
