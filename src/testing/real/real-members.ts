import { randomUUID } from 'node:crypto';
import { join, relative, resolve } from 'node:path';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { readWhole, replaceFile } from '../../base/platform/files/whole-file.js';
import { socketDirectory } from '../../base/platform/network/socket-directory.js';
import { sleep } from '../../base/platform/time/real-timers.js';
import { isSecure } from '../../protocol/net/address.js';
import { parseMemberUrl } from '../../protocol/net/urls.js';
import type { ServerConfig } from '../../server/config/server-config.js';
import { listen } from '../../server/http/listener.js';
import { ROOT } from '../auth-state.js';
import type { TestCertificates } from '../credentials.js';
import type { MemberSet } from '../member.js';
import { issueCertificates, isUsed, type MembersContext, provide } from '../provisions.js';
import type { MemberPlace } from '../restore-snapshot.js';
import { TestSettings } from '../settings.js';
import { TestNetwork } from '../test-network.js';
import { requireOwnDirectory } from './etcd-files.js';
import { sortFlags } from './etcd-flags.js';
import { examineEtcd } from './etcd-program.js';
import { impossible, RealMember } from './real-member.js';
import { relay } from './relay.js';
import { LONGEST_SOCKET, linkSocket, SOCKETS, workingDirectory } from './sockets.js';

const POLL_MILLIS = 1;
/** Raft ignores the request to campaign until the member has applied its list of members. */
const CAMPAIGN_AGAIN_MILLIS = 5;

/**
 * Prepares members that are processes of a real etcd.
 * @param command a path, or a name to search for
 * @throws Error if that is no etcd, or if a setting is invalid
 */
export async function realMembers(command: string, context: MembersContext): Promise<MemberSet> {
  const { request, droppedReply, onWarning } = context;
  const flags = sortFlags(request.flags ?? []);
  const storage = typeof request.storage === 'object' ? request.storage : 'disk';
  const settings = new TestSettings({ ...request, flags: flags.forCluster, storage });
  const { names, keepsData } = settings;
  const network = new TestNetwork();
  const [program, { configs, admitConnection, loggerOf, parent, certificates }] =
    await allOrFirstError(
      examineEtcd(command),
      provide(context, settings, network, []).then(async (provisions) => {
        const parent = await provisions.directory();
        const certificates = provisions.certificates ?? (await issueCertificates(parent, request));
        return { ...provisions, parent, certificates };
      }),
    );
  const first = configs[0] as ServerConfig;
  const peerUrls = names.map((_, index) => `unix://${linkSocket(index)}`);
  const initialCluster = new Map(
    names.map((name, at) => [name, [parseMemberUrl(peerUrls[at] ?? '')]]),
  );
  // All test clusters have the same peer URLs, so only the token makes their ids differ.
  const initialClusterToken = settings.isSet('initial-cluster-token')
    ? first.initialClusterToken
    : randomUUID();
  const tlsFlags = await clientTlsFlags(first, certificates, parent, context);
  const rootCertificate = certificates.issueFor(ROOT);
  const shared = { program, rootCertificate, keepsData, droppedReply, admitConnection, onWarning };
  const sockets = await socketDirectory(parent, LONGEST_SOCKET, context.cleanups);
  const members: RealMember[] = [];
  for (const [index, config] of configs.entries()) {
    const directory = workingDirectory(sockets, index);
    await nodeFs.makeDirectory(directory);
    const place: MemberPlace = { ...config, initialCluster, initialClusterToken };
    const peerUrl = peerUrls[index] ?? '';
    if (request.snapshot === undefined && (await isUsed(config)))
      await requireOwnDirectory(place, peerUrl);
    // With a relative path, a member cannot make its directory anew while that is being removed.
    const dataDir = keepsData
      ? resolve(config.dataDir)
      : relative(workingDirectory(parent, index), config.dataDir);
    const flagsFor = (urls: readonly string[]): string[] => [
      ...flags.forEtcd,
      ...tlsFlags,
      ...addressFlags(config, place, peerUrl),
      `--advertise-client-urls=${settings.isSet('advertise-client-urls') ? textsOf(config.advertiseClientUrls) : urls}`,
      `--data-dir=${dataDir}`,
      ...(config.walDir ? [`--wal-dir=${resolve(config.walDir)}`] : []),
      '--logger=zap',
      `--log-level=${config.log.level === 'debug' ? 'debug' : 'info'}`,
    ];
    const own = { place, directory, flagsFor, listenUrls: config.listenClientUrls };
    members.push(new RealMember({ ...shared, ...own, logger: loggerOf(config.name) }));
  }
  await linkMembers(members, sockets, network, context);
  return {
    members,
    network,
    keepsData,
    tls: request.tls ? certificates.client : undefined,
    clock: { advance: async () => requirePossible(first, 'clock'), stopAdvancing() {} },
    requirePossible: (fault) => requirePossible(first, fault),
    elect: () => elect(members.filter(({ isUp }) => isUp)),
    async expireTokens(atLeader) {
      if (!members.some(({ requiresLogin }) => requiresLogin)) return;
      // etcd forgets its tokens when authentication is turned off. No client gets in meanwhile.
      const resumptions = members.map(({ clients }) => clients.suspend());
      try {
        await atLeader(async (root) => {
          await root.request('authDisable', {});
          await root.request('authEnable', {});
        });
      } finally {
        for (const resume of resumptions) resume();
      }
    },
  };
}

/** Like `Promise.all`, but no work goes on after the failure, so that all of it can be cleaned up. */
async function allOrFirstError<One, Other>(
  one: Promise<One>,
  other: Promise<Other>,
): Promise<[One, Other]> {
  await Promise.allSettled([one, other]);
  return [await one, await other];
}

function requirePossible({ authToken, listenClientUrls }: ServerConfig, fault: string): void {
  if (fault === 'clock')
    throw impossible(fault, 'its time is the real one; "expire-leases" ends leases');
  if (fault === 'slow-disk') throw impossible(fault, 'its disk is the real one');
  if (fault === 'expire-tokens' && authToken.startsWith('jwt')) {
    throw impossible(fault, 'only real time ends a JWT');
  }
  if (fault === 'drop-reply' && listenClientUrls.some(isSecure)) {
    throw impossible(fault, 'with TLS, nothing between it and a client can tell a write');
  }
}

function textsOf(urls: readonly { readonly text: string }[]): string {
  return urls.map(({ text }) => text).join();
}

function addressFlags(config: ServerConfig, place: MemberPlace, peerUrl: string): string[] {
  const plain = config.listenClientUrls.every(isSecure) ? [] : [`unix://${SOCKETS.plain}`];
  const cluster = [...place.initialCluster].map(([name, urls]) => `${name}=${textsOf(urls)}`);
  return [
    `--name=${place.name}`,
    `--listen-client-urls=${[...plain, `unixs://${SOCKETS.tls}`]}`,
    `--listen-peer-urls=unix://${SOCKETS.peers}`,
    `--initial-advertise-peer-urls=${peerUrl}`,
    `--initial-cluster=${cluster}`,
    `--initial-cluster-token=${place.initialClusterToken}`,
  ];
}

/**
 * Returns the flags by which etcd accepts the certificate of root. It has one setting for all its
 * TLS sockets, so if the user's flags serve clients with TLS, that one has to do.
 */
async function clientTlsFlags(
  { listenClientUrls, clientTls }: ServerConfig,
  certificates: TestCertificates,
  directory: string,
  { request }: MembersContext,
): Promise<readonly string[]> {
  if (request.tls || !listenClientUrls.some(isSecure)) return certificates.serverFlags;
  if (request.auth && !clientTls.clientCertAuth) {
    throw new Error(
      'with a login, a real etcd on certificates of your own needs --client-cert-auth',
    );
  }
  if (clientTls.trustedCaFile === '') return [];
  const authorities: Buffer[] = [];
  for (const path of [certificates.client.cacert, clientTls.trustedCaFile]) {
    authorities.push(await readWhole(nodeFs, path));
  }
  const bundle = join(directory, 'trusted.crt');
  await replaceFile(nodeFs, bundle, Buffer.concat(authorities));
  return [`--trusted-ca-file=${bundle}`];
}

/** Puts a relay to each other member into the directory of each member. */
async function linkMembers(
  members: readonly RealMember[],
  parent: string,
  network: TestNetwork,
  { cleanups }: MembersContext,
): Promise<void> {
  for (const [fromIndex, from] of members.entries()) {
    for (const [toIndex, to] of members.entries()) {
      const path = join(workingDirectory(parent, fromIndex), linkSocket(toIndex));
      const listener = await listen(
        { scheme: 'unix', host: '', path, text: path },
        {
          onConnection(socket) {
            // etcd would wait a second for a peer that has bound its socket, but is still starting.
            const { peerSocket } = to;
            if (peerSocket === undefined || network.isCut(from.name, to.name)) socket.destroy();
            else relay(network.add(from.name, to.name, socket), peerSocket);
          },
        },
      );
      cleanups.add(() => listener.close());
    }
  }
}

/** Lets one of the starting members campaign as soon as all of them can vote. */
async function elect(members: readonly RealMember[]): Promise<void> {
  while (members.length > 0 && members.every(({ awaitsElection }) => awaitsElection)) {
    const canVote = members.every(({ peerSocket }) => peerSocket !== undefined);
    if (canVote && !(await members[0]?.campaign())) return;
    await sleep(canVote ? CAMPAIGN_AGAIN_MILLIS : POLL_MILLIS);
  }
}
