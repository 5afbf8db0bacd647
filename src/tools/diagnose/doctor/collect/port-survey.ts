import type { X509Certificate } from 'node:crypto';
import { errorMessage } from '../../../../base/errors.js';
import { hostAddresses } from '../../../../base/platform/network/host-addresses.js';
import { listeningProcess } from '../../../../base/platform/network/local-listeners.js';
import { nodeClock } from '../../../../base/platform/time/node-clock.js';
import { type Endpoint, parseEndpoints } from '../../../../client/endpoint.js';
import { isTlsAlert } from '../../../../client/failed-connection.js';
import { type Probe, type ProbeResponse, probePort } from '../../../../client/probe-port.js';
import { type Environment, withProxies } from '../../../../client/proxy.js';
import { decodeMember, formatId } from '../../../../member/membership/member.js';
import { certificateFacts } from '../../../../protocol/tls/certificate-facts.js';
import { parseCertificate } from '../../../../protocol/tls/x509/certificate.js';
import { CertificatePool } from '../../../../protocol/tls/x509/certificate-pool.js';
import { parseTrustedCertificates } from '../../../../protocol/tls/x509/trusted-certificates.js';
import {
  CertificateError,
  CertificatePurpose,
  verifyCertificate,
} from '../../../../protocol/tls/x509/verify-certificate.js';
import type { CertificateFlaw, MemberFacts, PortFacts } from '../facts.js';
import { memberIdOf, parseMetrics, total } from '../metrics.js';
import { isWildcard, urlParts, urlText } from '../urls.js';
import type { PeerIdentity } from './settings/examine-settings.js';

/** A list of members comes from an unverified server, and must not make the doctor a scanner. */
const MAX_PORTS = 128;
const MAX_BANNER_CHARACTERS = 60;

export interface SurveyOptions {
  readonly timeoutMillis: number;
  readonly environment: Environment;
  /** Whether an address without a scheme is expected to speak TLS. */
  readonly expectsTls: boolean;
  /** Presented at peer ports only. The user's own certificate and password go to no port from here. */
  readonly identity: PeerIdentity | undefined;
}

/** Finds out what is behind addresses. Each is asked once, and all are asked at the same time. */
export class PortSurvey {
  readonly #options: SurveyOptions;
  readonly #asked = new Map<string, Promise<PortFacts | undefined>>();

  constructor(options: SurveyOptions) {
    this.#options = options;
  }

  /** Resolves to undefined for a text that is no address. */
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

  /** Waits for all that were asked so far. */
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
      probePort(endpoint, path, { cert: identity?.cert, key: identity?.key }, remaining());

    const path = role === 'metrics' ? '/metrics' : '/version';
    let [endpoint, probe] = [named, await get(named, path)];
    if (mayUseOtherProtocol(probe, named)) {
      const other = { ...named, secure: !named.secure };
      const second = await get(other, path);
      if (second.chain.length > 0 || (named.secure && (second.response || bannerOf(second)))) {
        [endpoint, probe] = [other, second];
      }
    }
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

/** Each side ends the connection when the other one uses TLS and it does not. */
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

function answerOf(probe: Probe, role: PortFacts['role']): Omit<PortFacts, 'url' | 'role'> {
  const { isAccepted, response, error } = probe;
  if (!isAccepted) {
    if (error?.code === 'ECONNREFUSED' || error?.code === 'ENOENT') return { state: 'closed' };
    const isName = error?.code === 'ENOTFOUND' || error?.code === 'EAI_AGAIN';
    return { state: isName ? 'unresolved' : 'unreachable' };
  }
  if (response === undefined) {
    if (error === undefined) return { state: 'silent' };
    const banner = bannerOf(probe);
    if (banner !== undefined) return { state: 'foreign', detail: banner };
    const alert = isTlsAlert(error) ? /_ALERT_(.*)/.exec(error.code ?? '')?.[1] : undefined;
    return { state: 'open', detail: alert?.toLowerCase().replaceAll('_', ' ') };
  }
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
  // A proxy answers like this while its server is away, or if it wants a login.
  if (status >= 500 || [400, 401, 403, 415].includes(status)) return { state: 'open' };
  const server = headers.server?.toString().slice(0, MAX_BANNER_CHARACTERS);
  return { state: 'foreign', detail: server ?? `HTTP status ${status}` };
}

function membershipIn(response: ProbeResponse | undefined): Partial<PortFacts> {
  if (response?.status === 404) return { isClientPort: true };
  const clusterId = response?.headers['x-etcd-cluster-id'];
  if (response?.status !== 200 || typeof clusterId !== 'string') return {};
  try {
    // A member's object has no other object in it, and `decodeMember` keeps the 64 bits of its id.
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

function certificateOf(
  { chain }: Probe,
  { target }: Endpoint,
  identity: PeerIdentity | undefined,
): Partial<PortFacts> {
  const own = chain[0] as X509Certificate;
  const certificate = certificateFacts(own, nodeClock.wallMillis());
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
