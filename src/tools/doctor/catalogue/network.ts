import type { Declarations } from './declaration.js';

/** The verdicts about connections and certificates. */
export const NETWORK_VERDICTS = {
  'certificate-expired': {
    severity: 'critical',
    summary: 'A certificate for client or peer connections has expired',
    remedy: 'renews the certificate',
  },
  'certificate-expires': {
    severity: 'warning',
    summary: 'A certificate or its authority expires within 30 days',
    remedy: 'renews the certificate',
  },
  'certificate-refused': {
    severity: 'critical',
    summary:
      'A peer certificate is from another CA, for another host, name or usage, or not valid yet; or the member trusts another CA',
    remedy: 'says what to issue, or to trust',
  },
  'not-listening': {
    severity: 'critical',
    summary: 'A member does not listen at the URL that it advertises',
    remedy: 'corrects `--listen-peer-urls` or `--listen-client-urls`',
  },
  'peer-url-differs': {
    severity: 'critical',
    summary: "A member's peer URL differs from the one in the member list",
    remedy: 'runs `member update`',
  },
  'scheme-differs': {
    severity: 'critical',
    summary: 'One side of a peer connection uses TLS, and the other does not',
    remedy: 'corrects the URL',
  },
  'peer-unreachable': {
    severity: 'critical',
    summary:
      'The others have no connection to a running member, whose peer URL is closed, dropped or does not resolve',
    remedy: 'opens the port, or corrects DNS',
  },
  'no-answer': {
    severity: 'critical',
    summary: 'Nothing answers at an endpoint',
    remedy: 'starts the member, or asks for its server log',
  },
  refused: {
    severity: 'warning',
    summary: 'A server refuses the status request',
    remedy: 'authenticates, or disables authentication through a restore',
  },
  incomplete: {
    severity: 'warning',
    summary:
      'No other verdict applies, but an answer did not arrive, the user lacks a permission, a server log was not understood, or its last lines are unexplained',
    remedy: 'runs the doctor again',
  },
} satisfies Declarations;
