import { parseEndpoints } from '../../../client/endpoint.js';
import { type Probe, probePort } from '../../../client/probe-port.js';
import type { ClientTlsOptions } from '../../../client/transport/connection-options.js';
import { decodeMembers, type Member } from '../../../member/membership/member.js';
import { PEER_PATHS, PEER_TEXTS } from '../../../protocol/net/peer-paths.js';

/*
 * Asks the other members of a node whether their cluster still serves. It uses their peer ports,
 * which the node must reach anyway, and which need no login.
 */

const ANSWER_MILLIS = 8000;
/** A member without a leader does not answer a linearizable read. */
const READ_MILLIS = 3000;
const MAX_PEER_URLS = 32;

export interface Peer {
  readonly name: string;
  readonly urls: readonly string[];
}

export type PeerIdentity = Pick<ClientTlsOptions, 'cert' | 'key'>;

export type PeerVerdict =
  | {
      readonly quorum: 'yes';
      /** The names of the peers that have answered. */
      readonly running: readonly string[];
      readonly members: readonly Member[];
    }
  /** Also if they are the restored cluster itself. `running` are those with their old data. */
  | { readonly quorum: 'no'; readonly running: readonly string[] }
  /** Each reason begins with the name of a peer. */
  | { readonly quorum: 'unknown'; readonly reasons: readonly string[] };

type Answer = { readonly name: string } & (
  | { readonly state: 'running'; readonly url: string; readonly members: readonly Member[] }
  | { readonly state: 'stopped' | 'restored' }
  | { readonly state: 'unknown'; readonly reason: string }
);

/**
 * @param peers all members but the one to restore
 * @param bumpedTo a revision that the peers have compacted only if they were restored themselves
 */
export async function askPeers(
  peers: readonly Peer[],
  identity: PeerIdentity,
  bumpedTo: number | undefined,
): Promise<PeerVerdict> {
  const answers = await Promise.all(
    peers.slice(0, MAX_PEER_URLS).map(async (peer) => {
      const answer = await ask(peer, identity);
      return answer.state === 'running' && bumpedTo !== undefined
        ? unlessRestored(answer, identity, bumpedTo)
        : answer;
    }),
  );
  const old = answers.filter((answer) => answer.state === 'running');
  const [first] = old;
  if (first !== undefined) {
    const voters = first.members.filter(({ isLearner }) => !isLearner);
    const runningVoters = voters.filter(({ peerUrls }) =>
      old.some(({ url }) => peerUrls.includes(url)),
    );
    // Members that are between two leaders count too. And one may have peers that the backup lacks.
    const hasQuorum =
      runningVoters.length > voters.length / 2 ||
      (await Promise.all(old.map(({ url }) => readsLinearizably(url, identity)))).includes(true);
    if (hasQuorum)
      return { quorum: 'yes', running: old.map(({ name }) => name), members: first.members };
  }
  const reasons = answers.flatMap((each) =>
    each.state === 'unknown' ? `${each.name}: ${each.reason}` : [],
  );
  const couldBeMajority = reasons.length + old.length > (peers.length + 1) / 2;
  if (reasons.length > 0 && couldBeMajority) return { quorum: 'unknown', reasons };
  return { quorum: 'no', running: old.map(({ name }) => name) };
}

async function ask({ name, urls }: Peer, identity: PeerIdentity): Promise<Answer> {
  const answers = await Promise.all(
    urls
      .slice(0, MAX_PEER_URLS)
      .map(async (url) => answerOf(name, url, await get(url, PEER_PATHS.members, identity))),
  );
  const withState = (wanted: Answer['state']) => answers.find(({ state }) => state === wanted);
  return withState('running') ?? withState('unknown') ?? { name, state: 'stopped' };
}

function answerOf(name: string, url: string, { response, error }: Probe): Answer {
  // The machine answers, and nothing listens on the port.
  if (error?.code === 'ECONNREFUSED') return { name, state: 'stopped' };
  const unknown = (reason: string): Answer => ({ name, state: 'unknown', reason });
  if (response === undefined) return unknown(error ? reasonOf(error) : `no answer from ${url}`);
  if (response.status !== 200) return unknown(`${url} answers with status ${response.status}`);
  try {
    return { name, state: 'running', url, members: decodeMembers(response.body) };
  } catch (cause) {
    if (!(cause instanceof SyntaxError)) throw cause;
    return unknown(`${url} does not answer like etcd`);
  }
}

/** OpenSSL's messages have its source lines around the reason. */
function reasonOf(error: Error & { readonly reason?: string }): string {
  return error.reason ?? error.message;
}

/** etcd 3.5 and later answer this question only after such a read. */
async function readsLinearizably(url: string, identity: PeerIdentity): Promise<boolean> {
  const { response } = await get(url, PEER_PATHS.downgradeEnabled, identity, READ_MILLIS);
  return response?.status === 200;
}

/** A member refuses to hash a compacted revision, or a future one, without reading any key. */
async function unlessRestored(
  answer: Answer & { state: 'running' },
  identity: PeerIdentity,
  bumpedTo: number,
): Promise<Answer> {
  const { name, url } = answer;
  const question = JSON.stringify({ revision: bumpedTo - 1 });
  const { response } = await get(url, PEER_PATHS.hashKeyValues, identity, ANSWER_MILLIS, question);
  return response?.body.includes(PEER_TEXTS.compacted) ? { name, state: 'restored' } : answer;
}

async function get(
  url: string,
  path: string,
  identity: PeerIdentity,
  timeoutMillis: number = ANSWER_MILLIS,
  body?: string,
): Promise<Probe> {
  const [endpoint] = parseEndpoints([url], /^(https|unixs):/.test(url));
  if (endpoint === undefined || endpoint.target.kind === 'invalid')
    return { isAccepted: false, chain: [], error: new Error(`${url} is no address`) };
  return probePort(endpoint, path, identity, timeoutMillis, body);
}
