import type { Logger } from '../../base/logger.js';
import type { PasswordHasher } from '../../base/platform/passwords/password-hasher.js';
import type { Random } from '../../base/platform/random/random.js';
import type { Clock } from '../../base/platform/time/clock.js';
import type { MembershipAdmin } from '../../member/admin/membership-admin.js';
import type { TokenProvider } from '../../member/auth/token-provider.js';
import type { LocalMember } from '../../member/local-member.js';
import type { WatchHub } from '../../member/watch/watch-hub.js';
import type { RpcMethod } from '../../protocol/grpc/transport.js';
import { authService } from './auth-service.js';
import { Callers } from './callers.js';
import { clusterService } from './cluster-service.js';
import { electionService } from './election-service.js';
import type { Following } from './following.js';
import { healthService } from './health-service.js';
import { kvService } from './kv-service.js';
import { leaseService } from './lease-service.js';
import { LocalCalls } from './local-calls.js';
import { lockService } from './lock-service.js';
import { maintenanceService } from './maintenance-service.js';
import type { OpenStreams } from './open-streams.js';
import type { ReadObserver } from './reads/read-observer.js';
import { ServingStatus } from './serving-status.js';
import { type WatchSendMetrics, type WatchServiceOptions, watchService } from './watch-service.js';
import { WriteTurns } from './write-turns.js';

/** A gRPC message may exceed the maximum request size by this many bytes. */
export const MESSAGE_OVERHEAD_BYTES = 512 * 1024;

export interface ServiceSettings {
  readonly maxTxnOps: number;
  readonly maxRequestBytes: number;
  readonly watchProgressNotifyMillis: number;
  /** bcrypt cost of new password hashes, 4 to 31. */
  readonly bcryptCost: number;
}

export interface ServicesOptions extends ServiceSettings {
  readonly member: LocalMember;
  readonly membership: MembershipAdmin;
  readonly watches: WatchHub;
  readonly clock: Clock;
  readonly random: Random;
  /** Tracks open streams, so that they can be ended when the server stops. */
  readonly streams: OpenStreams;
  readonly logger: Logger;
  readonly readObserver: ReadObserver;
  readonly watchMetrics: WatchSendMetrics;
  readonly watcherQuota?: WatchServiceOptions['watcherQuota'];
  readonly tokens: TokenProvider;
  readonly passwordHasher: PasswordHasher;
  /** Whether the common name of a verified client certificate is the user name. */
  readonly trustsCertificates: boolean;
  /** Whether the health service reports `NOT_SERVING` during a defragmentation. */
  readonly suspendsOnDefragment?: boolean | undefined;
  /** Undefined without `--follow`. */
  readonly following?: Following | undefined;
  /** The program of the thread that hashes large snapshots; undefined: no such thread. */
  readonly hashProgram?: URL | undefined;
  /** Wraps the methods to trace their requests; undefined if tracing is disabled. */
  readonly trace?: ((methods: readonly RpcMethod[]) => RpcMethod[]) | undefined;
}

/** Returns all methods that clients of a member may call. */
export function clientServices(options: ServicesOptions): RpcMethod[] {
  const { member, watches, clock, random, maxTxnOps, maxRequestBytes, streams } = options;
  const callers = newCallers(options);
  const logger = options.logger.at('services/maintenance-service.ts');
  const serving = new ServingStatus(logger);
  const suspended = options.suspendsOnDefragment === true ? serving : undefined;
  const writes = new WriteTurns(member);
  const observer = options.readObserver;
  const { following } = options;
  const local = [
    ...kvService({ member, callers, maxTxnOps, writes, maxRequestBytes, observer }),
    ...watchService({
      hub: watches,
      callers,
      authorizer: member.authorizer,
      clock,
      random,
      encodeHeader: (revision) => member.encodeHeader(revision),
      progressIntervalMillis: options.watchProgressNotifyMillis,
      fragmentLimitBytes: maxRequestBytes + MESSAGE_OVERHEAD_BYTES,
      metrics: options.watchMetrics,
      watcherQuota: options.watcherQuota,
    }),
    ...leaseService(member, callers, writes, following),
    ...clusterService({ member, membership: options.membership, callers }),
    ...maintenanceService(member, callers, logger, suspended, following, options.hashProgram),
    ...authService({ ...options, callers }),
    ...healthService(serving),
  ];
  const own = streams.track(following?.wrap(local) ?? local);
  const services = options.trace?.(own) ?? own;
  // The lock and election services call the methods of the other services. Election streams, too,
  // are ended when the server stops.
  const calls = new LocalCalls(services);
  return [...services, ...lockService(calls), ...streams.track(electionService(calls))];
}

/** Creates the object that identifies the caller of each request. */
export function newCallers({
  member,
  tokens,
  trustsCertificates,
}: Pick<ServicesOptions, 'member' | 'tokens' | 'trustsCertificates'>): Callers {
  return new Callers({
    auth: member.auth,
    authorizer: member.authorizer,
    tokens,
    catchUp: () => member.catchUp(),
    trustsCertificates,
  });
}
