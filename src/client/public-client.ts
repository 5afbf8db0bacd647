import { unknownOptions } from '../base/unknown-options.js';
import { type TxnRequest, WatchCreateRequest } from '../protocol/proto/gen/etcdserverpb/rpc.js';
import type { CallInspector } from './caller.js';
import { type ClientOptions, Client as InternalClient } from './client.js';
import { diagnosisText } from './diagnosis.js';
import { withTlsFiles } from './tls-files.js';

const CLIENT_OPTIONS = Object.keys({
  endpoints: 0,
  tls: 0,
  user: 0,
  password: 0,
  token: 0,
  dialTimeoutMillis: 0,
  callTimeoutMillis: 0,
  keepaliveMillis: 0,
  pingsWhenIdle: 0,
  keepaliveTimeoutMillis: 0,
  connectWaitMillis: 0,
  maxSendBytes: 0,
  maxReceiveBytes: 0,
  environment: 0,
  onConnectionChange: 0,
  logger: 0,
  clock: 0,
  random: 0,
} satisfies Record<keyof ClientOptions, 0>);
const TLS_OPTIONS = ['ca', 'cacert', 'cert', 'key', 'insecureSkipVerify', 'serverName'];
const CALL_OPTIONS = ['timeoutMillis', 'deadlineMillis', 'signal', 'requireLeader', 'expected'];
const WATCH_OPTIONS = [
  ...Object.keys(WatchCreateRequest.create()),
  ...['requireLeader', 'maxQueued', 'separateFragments', 'after', 'owner'],
];

const LOGIN = 'give "user" and "password" directly: { endpoints, ...etcd.login }';
const ADVICE = {
  prefix:
    'a prefix is a range: client.list(prefix), or prefixRange(prefix) as the request of kv.range, kv.deleteRange or watch.watch',
  ttl: 'a key expires with its lease: const { ID } = await client.lease.grant({ TTL }), then put(key, value, { lease: ID })',
  revision: 'an earlier state is read by client.kv.range({ key, revision })',
  hosts: 'did you mean "endpoints"?',
  username: 'did you mean "user"?',
  auth: LOGIN,
  login: LOGIN,
};

/** The fields of a key that was read. A program may pass that key to `kv.put`, which needs none. */
const READ_KEY_FIELDS = ['createRevision', 'modRevision', 'version'];

/** Each failure of TLS is told once. The texts name endpoints, so their number needs a bound. */
const MAX_WARNINGS = 100;
const warned = new Set<string>();

function warnOnce(text: string): void {
  if (warned.has(text) || warned.size >= MAX_WARNINGS) return;
  warned.add(text);
  process.emitWarning(`etcdkit: ${text}`);
}

/** @throws TypeError with the first mistake, because the call would do something else without it */
function refuse([mistake]: readonly string[]): void {
  if (mistake !== undefined) throw new TypeError(mistake);
}

/** The fields of each method's request, by the path of the method. */
const requestFields = new Map<string, string[]>();

const INSPECTOR: CallInspector = {
  call(method, request, options) {
    const name = method.path.slice(method.path.lastIndexOf('/') + 1);
    const fields = requestFields.get(method.path) ?? [
      ...Object.keys(method.request.create() as object),
      ...(name === 'Put' ? READ_KEY_FIELDS : []),
    ];
    requestFields.set(method.path, fields);
    if (typeof request === 'object')
      refuse(unknownOptions(`the request of ${name} has no field`, request ?? {}, fields, ADVICE));
    else refuse([`the request of ${name} must be an object with the fields ${fields.join(', ')}`]);
    if (name === 'Txn') refuse(unknownOperations(request));
    if (name === 'Put') requireLeaseId(request);
    refuse(unknownOptions(`a call of ${name} has no option`, options, CALL_OPTIONS, ADVICE));
  },
  watch(options) {
    refuse(unknownOptions('a watch has no option', options, WATCH_OPTIONS, ADVICE));
  },
};

function unknownOperations(request: unknown): string[] {
  const { success = [], failure = [] } = (request ?? {}) as Partial<TxnRequest>;
  const isMade = (each: object): boolean => 'request' in each;
  if ([...success, ...failure].every(isMade)) return [];
  return ['the operations of a transaction are made by operation.put({ key, value }) and the like'];
}

/** @throws TypeError for the response of a grant, which could not be sent anyway */
function requireLeaseId(request: unknown): void {
  const { lease } = (request ?? {}) as { lease?: unknown };
  if (typeof lease === 'object' && lease !== null && 'ID' in lease)
    throw new TypeError('"lease" is the id of a lease: give the ID of what lease.grant returns');
}

/**
 * A client of an etcd cluster. The constructor does not connect; the first call does. Calls wait
 * for a connection until their deadline. An option or a field that does not exist is a TypeError,
 * because nothing else would show such a mistake in plain JavaScript.
 */
export class Client extends InternalClient {
  /** @throws ClientConfigError if there are no endpoints, or other options cannot be used */
  constructor(options: ClientOptions) {
    super({ ...checked(options), inspector: INSPECTOR });
  }
}

function checked(options: ClientOptions): ClientOptions {
  if (typeof options !== 'object' || options === null || Array.isArray(options))
    throw new TypeError("new Client needs options, such as { endpoints: ['127.0.0.1:2379'] }");
  refuse(unknownOptions('Client has no option', options, CLIENT_OPTIONS, ADVICE));
  refuse(unknownOptions('"tls" has no option', options.tls ?? {}, TLS_OPTIONS));
  const { onConnectionChange, logger } = options;
  return {
    ...withTlsFiles(options),
    onConnectionChange: (change) => {
      onConnectionChange?.(change);
      // Waiting mends no mistake in the settings of TLS, and a call without a deadline never ends.
      const isWatched = onConnectionChange !== undefined || logger !== undefined;
      if (change.failure?.layer === 'tls' && !isWatched) warnOnce(diagnosisText(change.failure));
    },
  };
}
