/** What other programs may import from `etcdkit`. */
export type { LogFields, Logger, LogLevel } from './base/logger.js';
export { ETCD_VERSION, PACKAGE_VERSION } from './base/version.js';
export type { CallOptions } from './client/caller.js';
export type { ClientOptions, PutOptions } from './client/client.js';
export {
  currentLeader,
  Election,
  ElectionError,
  type ObservedLeader,
  observeLeaders,
} from './client/concurrency/election.js';
export { Lock, LockError } from './client/concurrency/lock.js';
export {
  type ConcurrencyClient,
  Session,
  type SessionState,
} from './client/concurrency/session.js';
export type { ConnectionDiagnosis } from './client/diagnosis.js';
export {
  CallError,
  ClientConfigError,
  CompactedError,
  LeaseLostError,
  RollbackError,
} from './client/errors.js';
export { followRange, type RangeUpdate } from './client/follow-range.js';
export * from './client/messages.js';
export { Client } from './client/public-client.js';
export { type BytesInput, prefixRange } from './client/request-fields.js';
export {
  type ComparedProperties,
  type CompareOperator,
  compare,
  operation,
} from './client/transactions.js';
export type { ClientTlsOptions } from './client/transport/connection-options.js';
export type { ConnectionChange } from './client/transport/http2-transport.js';
export type { WatchBounds, Watcher, WatchOptions, WatchUpdate } from './client/watcher.js';
export { EtcdError, type EtcdErrorName, GrpcCode, RpcError } from './protocol/proto/errors.js';
export { type RpcDefinition, SERVICES } from './protocol/proto/services.js';
export type { RecipeOptions } from './protocol/recipes/store.js';
export { parseServerConfig } from './server/config/parse-server-config.js';
export type { ServerConfig } from './server/config/server-config.js';
export { type EtcdServer, type StartServerOptions, startServer } from './server/server.js';
