/**
 * Probes the peer, client and metrics ports of members with plain HTTP requests, without a login.
 * This works where a gRPC client gets nothing, and tells a closed port from a firewall, another
 * program, a certificate that is refused, or a member of another cluster.
 */

import type { X509Certificate } from 'node:crypto';
import { errorMessage } from '../../../base/errors.js';
import { hostAddresses } from '../../../base/platform/network/host-addresses.js';
import { listeningProcess } from '../../../base/platform/network/local-listeners.js';
import { nodeClock } from '../../../base/platform/time/node-clock.js';
import { type Endpoint, parseEndpoints } from '../../../client/endpoint.js';
import { isTlsAlert } from '../../../client/failed-connection.js';
import { type Probe, type ProbeResponse, probePort } from '../../../client/probe-port.js';
import { type Environment, withProxies } from '../../../client/proxy.js';
import { decodeMember, formatId } from '../../../member/membership/member.js';
import { chainFacts } from '../../../protocol/tls/certificate-chain.js';
import { parseCertificate } from '../../../protocol/tls/x509/certificate.js';
import { CertificatePool } from '../../../protocol/tls/x509/certificate-pool.js';
import { parseTrustedCertificates } from '../../../protocol/tls/x509/trusted-certificates.js';
import {
  CertificateError,
  CertificatePurpose,
  verifyCertificate,
} from '../../../protocol/tls/x509/verify-certificate.js';
import type { CertificateFlaw, MemberFacts, PortFacts } from '../facts.js';
import { memberIdOf, parseMetrics, total } from '../series/metrics.js';
import { isWildcard, urlParts, urlText } from '../urls.js';
import type { PeerIdentity } from './settings/examine-settings.js';

/**
 * The most addresses that one examination probes. Lists of members come from servers that are not
 * verified, and a long list must not turn the doctor into a port scanner.
 */
const MAX_PORTS = 128;
const MAX_BANNER_CHARACTERS = 60;

export interface SurveyOptions {
  readonly timeoutMillis: number;
  readonly environment: Environment;
  /** Whether an address without a scheme is expected to speak TLS. */
  readonly expectsTls: boolean;
  /**
   * A member's peer certificate, which is presented at peer ports only. The survey never sends the
   * user's own certificate or password.
   */
  readonly identity: PeerIdentity | undefined;
}

/** Finds out what is behind addresses. Each is asked once, and all are asked at the same time. */
export class PortSurvey {
  readonly #options: SurveyOptions;
  readonly #asked = new Map<string, Promise<PortFacts | undefined>>();

  constructor(options: SurveyOptions) {
    this.#options = options;
  }

  /**
   * Probes an address, or returns the result of its earlier probe. Resolves to undefined for a text
   * that is no address, and once `MAX_PORTS` addresses have been probed.
   */
  ask(url: string, role: PortFacts['role']): Promise<PortFacts | undefined> {
    const key = `${role} ${url}`;
    if (!this.#asked.has(key) && this.#asked.size < MAX_PORTS) {
      this.#asked.set(key, this.#examine(url, role));
    }
    return this.#asked.get(key) ?? Promise.resolve(undefined);
  }

  askPeers(members: readonly MemberFacts[]): void {
    for (const url of members.flatMap(({ peerUrls }) => peerUrls)) void this.ask(url, 'peer');
  }

  /** Waits for all probes that were started so far, and returns their results. */
  async results(): Promise<readonly PortFacts[]> {
    return (await Promise.all(this.#asked.values())).flatMap((port) => port ?? []);
  }

  async #examine(url: string, role: PortFacts['role']): Promise<PortFacts | undefined> {
    const { timeoutMillis, environment, expectsTls } = this.#options;
    const parts = urlParts(url);
    const dialed = parts && isWildcard(parts.host) ? urlText({ ...parts, host: '127.0.0.1' }) : url;
    const [named] = withProxies(parseEndpoints([dialed], expectsTls), environment);
    if (named === undefined || named.target.kind === 'invalid') return undefined;
    const identity = role === 'peer' ? this.#options.identity : undefined;
    const end = nodeClock.monotonicMillis() + timeoutMillis;
    const remaining = () => Math.max(end - nodeClock.monotonicMillis(), 0);
    const get = (endpoint: Endpoint, path: string) =>
      probePort(
        endpoint,
        path,
        { cert: identity?.cert, secretKey: identity?.secretKey },
        remaining(),
      );

    const path = role === 'metrics' ? '/metrics' : '/version';
    const { endpoint, probe } = await probeWithOrWithoutTls(named, (each) => get(each, path));
    const facts: PortFacts = {
      url,
      role,
      ...answerOf(probe, role),
      ...(probe.chain.length > 0 && { isTls: true, ...certificateOf(probe, named, identity) }),
      ...(probe.response !== undefined && { isTls: endpoint.secure }),
      ...(identity?.cert !== undefined && endpoint.secure && { askedAs: identity.file }),
    };
    if (facts.state === 'etcd' && role === 'peer') {
      return { ...facts, ...membershipIn((await get(endpoint, '/members')).response) };
    }
    if (!probe.isAccepted || parts === undefined) return facts;
    const { isLocal } = await hostAddresses(parts.host, remaining());
    return isLocal ? { ...facts, process: await listeningProcess(Number(parts.port)) } : facts;
  }
}

/**
 * Probes a port with the protocol that its URL names. If the result suggests that the port speaks
 * the other one, TLS in place of plain HTTP or the reverse, probes it again with that.
 */
async function probeWithOrWithoutTls(
  endpoint: Endpoint,
  get: (endpoint: Endpoint) => Promise<Probe>,
): Promise<{ readonly endpoint: Endpoint; readonly probe: Probe }> {
  const probe = await get(endpoint);
  if (!mayUseOtherProtocol(probe, endpoint)) return { endpoint, probe };
  const other = { ...endpoint, secure: !endpoint.secure };
  const second = await get(other);
  const speaksTls = second.chain.length > 0;
  const speaksPlain = endpoint.secure && (second.response || bannerOf(second));
  return speaksTls || speaksPlain ? { endpoint: other, probe: second } : { endpoint, probe };
}

/**
 * Whether a probe may have failed because only one side used TLS. The server then either ends the
 * connection without a certificate or a greeting, or answers the plain request with status 400.
 */
function mayUseOtherProtocol(probe: Probe, { secure }: Endpoint): boolean {
  const { isAccepted, error, chain, response } = probe;
  if (!secure && response?.status === 400) return true;
  return isAccepted && error !== undefined && chain.length === 0 && bannerOf(probe) === undefined;
}

/** Returns the line with which a server of another protocol greets, such as `SSH-2.0-OpenSSH`. */
function bannerOf({ error }: Probe): string | undefined {
  const [line = ''] = (error?.rawPacket?.toString('latin1') ?? '').split(/[\r\n]/);
  return /^[ -~]{3,}$/.test(line) ? line.slice(0, MAX_BANNER_CHARACTERS) : undefined;
}

type PortAnswer = Omit<PortFacts, 'url' | 'role'>;

/** Decides from a probe what is behind a port. */
function answerOf(probe: Probe, role: PortFacts['role']): PortAnswer {
  const { isAccepted, response, error } = probe;
  if (!isAccepted) return { state: stateOfFailedConnection(error?.code) };
  if (response !== undefined) return answerOfResponse(response, role);
  if (error === undefined) return { state: 'silent' };
  const banner = bannerOf(probe);
  if (banner !== undefined) return { state: 'foreign', detail: banner };
  const alert = isTlsAlert(error) ? /_ALERT_(.*)/.exec(error.code ?? '')?.[1] : undefined;
  return { state: 'open', detail: alert?.toLowerCase().replaceAll('_', ' ') };
}

function stateOfFailedConnection(code: string | undefined): PortFacts['state'] {
  if (code === 'ECONNREFUSED' || code === 'ENOENT') return 'closed';
  if (code === 'ENOTFOUND' || code === 'EAI_AGAIN') return 'unresolved';
  return 'unreachable';
}

/** Recognizes etcd by its answer to `/version` or `/metrics`. */
function answerOfResponse(response: ProbeResponse, role: PortFacts['role']): PortAnswer {
  const { status, headers, body } = response;
  const version = /"etcdserver": ?"([\w.+-]{1,40})"/.exec(body)?.[1];
  if (version !== undefined) return { state: 'etcd', version };
  const samples = role === 'metrics' ? parseMetrics(body) : {};
  const memberId = memberIdOf(samples);
  if (memberId !== undefined) {
    const hasLeader = samples.etcd_server_has_leader === 1;
    const links = total(samples, 'etcd_network_active_peers') ?? 0;
    return { state: 'etcd', metrics: { memberId, hasLeader, links } };
  }
  // These statuses may come from a proxy in front of etcd, while etcd is down or if the proxy wants
  // a login. So they do not prove that another program has the port.
  if (status >= 500 || [400, 401, 403, 415].includes(status)) return { state: 'open' };
  const server = headers.server?.toString().slice(0, MAX_BANNER_CHARACTERS);
  return { state: 'foreign', detail: server ?? `HTTP status ${status}` };
}

/**
 * Reads the answer to `/members`, which etcd serves at its peer ports but not at its client ports.
 */
function membershipIn(response: ProbeResponse | undefined): Partial<PortFacts> {
  if (response?.status === 404) return { isClientPort: true };
  const clusterId = response?.headers['x-etcd-cluster-id'];
  if (response?.status !== 200 || typeof clusterId !== 'string') return {};
  try {
    // `JSON.parse` would round the 64-bit ids. So cut the list into the text of each member, which
    // has no nested objects, and let `decodeMember` parse that.
    const members = (response.body.match(/\{(?:[^{}"]|"(?:[^"\\]|\\.)*")*\}/g) ?? []).map(
      (text) => {
        const { id, name, peerUrls, clientUrls, isLearner } = decodeMember(text);
        return { id: formatId(id), name, peerUrls, clientUrls, isLearner };
      },
    );
    return members.length === 0
      ? { clusterId }
      : { clusterId, members: members.slice(0, MAX_PORTS) };
  } catch (error) {
    return { clusterId, detail: `its list of members is unreadable: ${errorMessage(error)}` };
  }
}

/** Describes and verifies the certificate that a port has presented. */
function certificateOf(
  { chain }: Probe,
  { target }: Endpoint,
  identity: PeerIdentity | undefined,
): Partial<PortFacts> {
  const own = chain[0] as X509Certificate;
  const certificate = chainFacts(own, nodeClock.wallMillis(), chain.slice(1));
  try {
    const leaf = parseCertificate(own.raw);
    const others = chain.slice(1).map(({ raw }) => parseCertificate(raw));
    const host = target.kind === 'tcp' ? target.host : undefined;
    const flawWith = (roots: CertificatePool, purpose: keyof typeof CertificatePurpose) => {
      const demands = { roots, host, purpose: CertificatePurpose[purpose] };
      return flawOf(() =>
        verifyCertificate(leaf, others, { ...demands, nowMillis: nodeClock.wallMillis() }),
      );
    };
    // Verify the certificate with itself as the only trusted authority. That finds the flaws that
    // do not depend on its issuer, such as its dates, host names and key usage.
    const itself = new CertificatePool([leaf]);
    const roots = identity?.ca && parseTrustedCertificates(identity.ca).pool;
    return {
      certificate,
      authorityKeyId: leaf.authorityKeyId.toString('hex'),
      flaw: flawWith(itself, 'server') ?? flawWith(itself, 'client'),
      ...(roots && { trust: { file: identity.file, flaw: flawWith(roots, 'server') } }),
    };
  } catch (error) {
    return { certificate, flaw: { fault: 'other', reason: errorMessage(error) } };
  }
}

function flawOf(verify: () => void): CertificateFlaw | undefined {
  try {
    verify();
    return undefined;
  } catch (error) {
    if (!(error instanceof CertificateError)) throw error;
    return { fault: error.fault, reason: error.reason };
  }
}
