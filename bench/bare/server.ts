/**
 * A bare server, which shows the floor of the CPU time and the memory on Node.js. It does just
 * enough for a kube-apiserver and the benchmark's clients: it syncs the writes of a turn of the
 * event loop to a file, keeps rows with checksums in LMDB, and sends events. It has no Raft, no
 * history, no limits and no metrics, and it checks no request. In a cluster, the first member leads
 * and replicates puts.
 */
import {
  closeSync,
  constants,
  mkdirSync,
  openSync,
  readFileSync,
  readSync,
  writevSync,
} from 'node:fs';
import { createServer, type Socket } from 'node:net';
import { dirname, join } from 'node:path';
import { parseArgs } from 'node:util';
import { keyText } from '../../src/base/bytes.js';
import { crc32c, useNativeCrc32c } from '../../src/base/crc32c.js';
import { loadNativeCrc32c } from '../../src/base/platform/process/native-crc32c.js';
import {
  type Compare,
  Compare_CompareResult,
  PutRequest,
  RangeRequest,
  type RequestOp,
  TxnRequest,
  WatchRequest,
} from '../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { encodeDeleteRangeResponse } from '../../src/protocol/proto/hot/delete-range.js';
import { encodeRevisionHeader } from '../../src/protocol/proto/hot/header.js';
import { encodePutResponse } from '../../src/protocol/proto/hot/put.js';
import { encodeRangeResponse } from '../../src/protocol/proto/hot/range.js';
import { type EncodedResponse, encodeTxnResponse } from '../../src/protocol/proto/hot/txn.js';
import { encodeWatchResponse } from '../../src/protocol/proto/hot/watch.js';
import { type Call, Connection, flushAll } from './connection.js';
import { Followers, follow } from './replication.js';
import { Store, type Watcher } from './store.js';

/** The fields after the header in a StatusResponse, and in the responses for leases. */
const VERSION = Buffer.from('\x12\x053.7.1', 'latin1');
const OTHER_LEADER = Buffer.of(0x20, 1);
const ID_AND_TTL = Buffer.of(0x10, 1, 0x18, 100);
const HASHED_BLOCK_BYTES = 256 * 1024;

/** The value of `--name=value` or `--name value`, or '' without the flag. */
function flag(name: string): string {
  const { values } = parseArgs({ options: { [name]: { type: 'string' } }, strict: false });
  return String(values[name] ?? '');
}

const portOf = (url: string): number => Number(url.split(':').at(-1));
const [firstPeer, ...otherPeers] = flag('initial-cluster').split(',').map(portOf);
const ownPeer = portOf(flag('listen-peer-urls'));
const followers = new Followers();
const database = join(flag('data-dir'), 'member/snap/db.lmdb');
mkdirSync(dirname(database), { recursive: true });
const { O_CREAT, O_WRONLY, O_DSYNC } = constants;
const log = openSync(join(flag('data-dir'), 'log'), O_CREAT | O_WRONLY | O_DSYNC);
const store = new Store(database);
let unsynced: Buffer[] = [];
let watchers = 0n;
useNativeCrc32c(loadNativeCrc32c());

const header = (): Buffer => encodeRevisionHeader(store.revision);

function sync(): void {
  followers.send(unsynced);
  writevSync(log, unsynced);
  unsynced = [];
  flushIfDurable();
}

function flushIfDurable(): void {
  if (unsynced.length === 0 && followers.haveAll) flushAll();
}

/** Less than any hash of the keys takes: a CRC of the file, without looking for its rows. */
function hashFile(): void {
  const file = openSync(database, 'r');
  const block = Buffer.allocUnsafeSlow(HASHED_BLOCK_BYTES);
  for (let crc = 0; readSync(file, block) > 0; ) crc = crc32c(block, crc);
  closeSync(file);
}

function logWrite(request: Buffer): void {
  if (unsynced.push(request) === 1) setImmediate(sync);
}

function range({ key, rangeEnd, limit, countOnly }: RangeRequest): Buffer {
  const keys = store.keys(keyText(key), keyText(rangeEnd));
  const wanted = countOnly ? [] : keys.slice(0, limit || keys.length);
  const rows = wanted.map((each) => store.read(each));
  return encodeRangeResponse(header(), rows, !countOnly && rows.length < keys.length, keys.length);
}

/** Kubernetes compares only for equality. The other comparisons of the bench always hold. */
function holds({ key, result, targetUnion }: Compare): boolean {
  if (result !== Compare_CompareResult.EQUAL) return true;
  const field = targetUnion?.$case as 'modRevision' | 'createRevision' | 'version';
  return (store.rows.get(keyText(key))?.[field] ?? 0) === (targetUnion?.value ?? 0);
}

function execute({ request }: RequestOp): EncodedResponse {
  switch (request?.$case) {
    case 'requestRange':
      return { kind: 'range', bytes: range(request.value) };
    case 'requestPut':
      store.put(request.value);
      return { kind: 'put', bytes: encodePutResponse(header(), undefined) };
    case 'requestDeleteRange': {
      const deleted = store.delete(keyText(request.value.key)) === undefined ? 0 : 1;
      return { kind: 'deleteRange', bytes: encodeDeleteRangeResponse(header(), deleted, []) };
    }
    default:
      throw new Error(`the bare server has no ${request?.$case}`);
  }
}

function watch(call: Call, { requestUnion }: WatchRequest): void {
  if (requestUnion?.$case === 'progressRequest') {
    call.send(encodeWatchResponse(header(), { watchId: -1n }), false);
  }
  if (requestUnion?.$case !== 'createRequest') return;
  const { key, rangeEnd, startRevision } = requestUnion.value;
  const fields = { watchId: watchers++ };
  const watcher: Watcher = {
    key: keyText(key),
    end: keyText(rangeEnd) || `${keyText(key)}\0`,
    send: (event) => {
      if (call.isOpen) call.send(encodeWatchResponse(header(), fields, event), false);
      else store.watchers.delete(watcher);
    },
  };
  call.send(encodeWatchResponse(header(), { ...fields, created: true }), false);
  store.watch(watcher, startRevision);
}

function answer(call: Call, request: Buffer): void {
  const { path } = call;
  if (path === '/etcdserverpb.KV/Range') {
    call.send(range(RangeRequest.decode(request)), true);
  } else if (path === '/etcdserverpb.KV/Put') {
    logWrite(request);
    store.put(PutRequest.decode(request));
    call.send(encodePutResponse(header(), undefined), true);
  } else if (path === '/etcdserverpb.KV/Txn') {
    logWrite(request);
    const { compare, success, failure } = TxnRequest.decode(request);
    const succeeded = compare.every(holds);
    const responses = (succeeded ? success : failure).map(execute);
    call.send(encodeTxnResponse(header(), succeeded, responses), true);
  } else if (path === '/etcdserverpb.Watch/Watch') {
    watch(call, WatchRequest.decode(request));
  } else {
    if (path.endsWith('/HashKV')) hashFile();
    const rest = path.includes('.Lease/')
      ? [ID_AND_TTL]
      : path.endsWith('/Status')
        ? [VERSION, ...(ownPeer === firstPeer ? [] : [OTHER_LEADER])]
        : [];
    const response = Buffer.concat([encodePutResponse(header(), undefined), ...rest]);
    call.send(response, !path.endsWith('KeepAlive'));
  }
}

function serve(socket: Socket): void {
  const connection = new Connection(socket, answer);
  socket.on('data', (chunk: Buffer) => {
    connection.receive(chunk);
    flushIfDurable();
  });
}

if (ownPeer === firstPeer) {
  for (const peer of otherPeers) await followers.add(peer, flushIfDurable);
} else {
  follow(
    ownPeer,
    (batch) => writevSync(log, [batch]),
    (request) => store.put(PutRequest.decode(request)),
  );
}
const port = portOf(flag('listen-client-urls'));
if (flag('cert-file') === '') {
  createServer({ noDelay: true }, serve).listen(port, '127.0.0.1');
} else {
  const [cert, key, ca] = ['cert', 'key', 'trusted-ca'].map((name) =>
    readFileSync(flag(`${name}-file`)),
  );
  const options = { cert, key, ca, requestCert: true, ALPNProtocols: ['h2'], noDelay: true };
  (await import('node:tls')).createServer(options, serve).listen(port, '127.0.0.1');
}
process.once('SIGTERM', () => store.save().then(() => process.exit()));
