import { join } from 'node:path';
import type { CleanupStack } from '../base/cleanup-stack.js';
import type { Logger } from '../base/logger.js';
import { nodeFs } from '../base/platform/files/node-fs.js';
import { isPublicFile } from '../base/platform/files/public-file.js';
import { temporaryDirectory } from '../base/platform/files/temporary-directory.js';
import { ToolError } from '../base/tool-error.js';
import { memberDirectories } from '../member/bootstrap/directories.js';
import type { ServerConfig } from '../server/config/server-config.js';
import type { ServerPlatform } from '../server/platform.js';
import type { Privacy } from '../server/private-ports.js';
import { ROOT } from './auth-state.js';
import type { TestCertificates } from './credentials.js';
import type { DroppedReply } from './dropped-reply.js';
import type { SettingsRequest, TestSettings } from './settings.js';
import { openTestLog, type TestLogOptions } from './test-log.js';
import type { TestNetwork } from './test-network.js';

/* The configurations, files and checks that both kinds of member get before their first start. */

export interface MembersRequest extends SettingsRequest, TestLogOptions {
  /** How closely the first data is held. By default the mode of `snapshot` decides. */
  readonly privacy?: Privacy | undefined;
  /** Whether the data on disk need not survive a loss of power. */
  readonly skipsSyncs?: boolean | undefined;
}

/** What a cluster gives to its members. */
export interface MembersContext {
  readonly request: MembersRequest;
  /** Is unwound after the members have stopped. */
  readonly cleanups: CleanupStack;
  readonly droppedReply: DroppedReply;
  /** Whether clients must show the login of the option `auth` at the moment. */
  requiresLogin(): boolean;
  onWarning(text: string): void;
}

export interface Provisions {
  readonly configs: readonly ServerConfig[];
  readonly admitConnection: ServerPlatform['admitConnection'];
  /** Undefined without the option `tls`. */
  readonly certificates: TestCertificates | undefined;
  /** Returns the private directory of the cluster, which is made when it is first needed. */
  directory(): Promise<string>;
  loggerOf(member: string): Logger;
}

/** @throws Error if a flag is invalid, or a directory or the log cannot be used */
export async function provide(
  context: MembersContext,
  settings: TestSettings,
  network: TestNetwork,
  peerPorts: readonly number[],
): Promise<Provisions> {
  const { request, cleanups } = context;
  const { names, isOnDisk, keepsData } = settings;
  let made: Promise<string> | undefined;
  const directory = (): Promise<string> => {
    made ??= newDirectory(cleanups);
    return made;
  };
  const certificates = request.tls
    ? await issueCertificates(await directory(), request)
    : undefined;
  const resources = {
    peerPorts,
    temporaryDirectory: isOnDisk && !keepsData ? join(await directory(), 'data') : undefined,
    tlsFlags: certificates?.serverFlags,
  };
  const configs = names.map((_, index) => settings.configOf(index, resources));
  const first = configs[0] as ServerConfig;
  for (const text of settings.warnings) context.onWarning(text);
  if (isOnDisk && names.length > 1) for (const config of configs) await requireUnused(config);
  const log = await openTestLog(first.log, settings, request);
  cleanups.add(() => log.close());
  const admitConnection = await admission(context, first, network);
  return { configs, admitConnection, certificates, directory, loggerOf: log.loggerOf };
}

export async function issueCertificates(
  directory: string,
  { auth }: MembersRequest,
): Promise<TestCertificates> {
  const { writeCertificates } = await import('./credentials.js');
  // A name in the certificate would replace the login, and the JSON gateway would refuse it.
  return writeCertificates(directory, auth ? '' : ROOT);
}

export async function isUsed({ dataDir }: ServerConfig): Promise<boolean> {
  return (await nodeFs.stat(memberDirectories(dataDir, '').member)) !== undefined;
}

async function newDirectory(cleanups: CleanupStack): Promise<string> {
  // A member may use all of its disk, here as anywhere.
  const directory = await temporaryDirectory('etcdkit-testing-', { leavesRoom: false });
  cleanups.add(() => directory.remove());
  return directory.path;
}

/** Returns the check that keeps other users of the machine from private data. */
async function admission(
  { request: { privacy, snapshot, auth }, requiresLogin, onWarning }: MembersContext,
  config: ServerConfig,
  network: TestNetwork,
): Promise<ServerPlatform['admitConnection']> {
  privacy ??= snapshot === undefined || (await isPublicFile(snapshot)) ? 'public' : 'private';
  if (privacy === 'public') return undefined;
  const { privatePorts } = await import('../server/private-ports.js');
  return privatePorts({
    privacy,
    config,
    // The login that a seed brings along does not count, because `reset` ends it.
    requiresLogin: auth ? requiresLogin : undefined,
    isOfOwnMember: (socket) => network.isOwn(socket),
    advice: 'give clients a login with --auth, or a certificate with --tls',
    onRefusal: onWarning,
  });
}

/** The members of an earlier cluster would look for each other on the ports of that time. */
async function requireUnused(config: ServerConfig): Promise<void> {
  if (!(await isUsed(config))) return;
  throw new ToolError(
    'failed',
    `${config.dataDir} has the data of an earlier cluster; name another --data-dir`,
  );
}
