import type { VerdictId } from '../../catalogue/catalogue.js';
import type { ConnectionError } from '../../log-messages.js';
import type { Harm } from '../../verdict.js';

export interface ConnectionMeaning {
  readonly id: VerdictId;
  readonly problem: string;
  readonly remedy: string;
  readonly harm?: Harm;
}

const REISSUE = 'with serverAuth and clientAuth, for the host of its peer URL';

/** What a failed connection between members means. A peer that only does not answer has no entry. */
export const CONNECTION_MEANINGS: Readonly<Partial<Record<ConnectionError, ConnectionMeaning>>> = {
  'other-version': {
    id: 'version-step',
    problem: 'the versions of the members are too far apart',
    remedy: 'Run it with the minor version of the cluster, or the next one',
  },
  'other-history': {
    id: 'other-cluster',
    problem: 'its data and that of the others are from before and after a restore',
    remedy:
      'To restore the whole cluster, restore the other members from the same snapshot, which drops the writes made since. To keep the data of the others, stop it, move its data directory aside, and start it with --initial-cluster-state=existing',
    harm: 'restore',
  },
  'other-cluster': {
    id: 'other-cluster',
    problem: 'the members belong to different clusters (cluster ID mismatch)',
    remedy:
      'Find out which side has the data to keep. A member that joins needs --initial-cluster-state=existing, and the initial members need the same --initial-cluster',
  },
  'expired-certificate': {
    id: 'certificate-expired',
    problem: 'a certificate has expired, or is not valid yet',
    remedy: 'Check the clocks, and renew the certificate',
  },
  'unknown-authority': {
    id: 'certificate-refused',
    problem: 'a peer certificate is from an authority that the other side does not trust',
    remedy: `Give all members the same --peer-trusted-ca-file, and certificates from that authority, ${REISSUE}`,
  },
  'wrong-host': {
    id: 'certificate-refused',
    problem: "a peer certificate is not valid for its member's address",
    remedy: `Have it issued again, ${REISSUE} and the address from which it connects`,
  },
  'wrong-usage': {
    id: 'certificate-refused',
    problem: 'the key usage of a peer certificate lacks serverAuth or clientAuth',
    remedy: `Have it issued again, ${REISSUE}`,
  },
  'wrong-name': {
    id: 'certificate-refused',
    problem:
      'a peer certificate does not have the name that --peer-cert-allowed-cn or --peer-cert-allowed-hostname demands',
    remedy: 'Have it issued for that name, or change that setting',
  },
  'plain-or-tls': {
    id: 'scheme-differs',
    problem: 'one side speaks TLS (https) and the other plain HTTP',
    remedy:
      'Use the same scheme in --listen-peer-urls as in the peer URL that `etcdkit member list` shows',
  },
  'bad-certificate': {
    id: 'certificate-refused',
    problem: "the members refuse each other's certificates",
    remedy: 'The server log of the other side says why. Give it to the doctor',
  },
  'unknown-host': {
    id: 'peer-unreachable',
    problem: 'the host name of a member does not resolve',
    remedy:
      "Make sure that the name resolves on all members' machines, through DNS or /etc/hosts. The name of a pod resolves only while the pod exists, and before it is ready only if its headless Service has publishNotReadyAddresses",
  },
};
