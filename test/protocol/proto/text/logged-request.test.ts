import { describe, expect, it } from 'vitest';
import {
  InternalRaftRequest,
  type InternalRaftRequest as InternalRequest,
} from '../../../../src/protocol/proto/gen/etcdserverpb/raft_internal.js';
import {
  Compare,
  Compare_CompareResult as CompareResult,
  Compare_CompareTarget as CompareTarget,
  DeleteRangeRequest,
  PutRequest,
  RangeRequest,
  RequestOp,
  TxnRequest,
} from '../../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import {
  deleteText,
  entryText,
  putText,
  rangeText,
  txnText,
} from '../../../../src/protocol/proto/text/logged-request.js';

const bytes = (text: string): Buffer => Buffer.from(text);

function put(key: string, value: string): RequestOp {
  const request = PutRequest.create({ key: bytes(key), value: bytes(value) });
  return RequestOp.create({ request: { $case: 'requestPut', value: request } });
}

function range(key: string): RequestOp {
  const value = RangeRequest.create({ key: bytes(key) });
  return RequestOp.create({ request: { $case: 'requestRange', value } });
}

/**
 * The expected texts are what etcd 3.7.1 logs for the same requests, with two exceptions: we hide
 * tokens, and we log only the size of very large or malformed requests.
 */
describe('the text of a request in the log', () => {
  it('shows the fields that are set in a range request', () => {
    const request = RangeRequest.create({
      key: bytes('a'),
      rangeEnd: bytes('z'),
      limit: 5,
      sortOrder: 2,
      sortTarget: 4,
    });
    expect(rangeText(RangeRequest.encode(request).finish())).toBe(
      'key:"a" range_end:"z" limit:5 sort_order:DESCEND sort_target:VALUE',
    );
  });

  it('shows the size of a value in place of the value', () => {
    const request = PutRequest.create({
      key: bytes('key"\\é'),
      value: bytes('val'),
      lease: 119n,
    });
    expect(putText(PutRequest.encode(request).finish())).toBe(
      'key:"key\\"\\\\\\303\\251" value_size:3 lease:119 ',
    );
  });

  it('shows a deletion', () => {
    const request = DeleteRangeRequest.create({ key: bytes('x'), prevKv: true });
    expect(deleteText(DeleteRangeRequest.encode(request).finish())).toBe('key:"x" prev_kv:true');
  });

  it('hides the values in all parts of a transaction', () => {
    const inner = TxnRequest.create({ success: [put('nested', 'secret')] });
    const request = TxnRequest.create({
      compare: [
        Compare.create({
          target: CompareTarget.VALUE,
          key: bytes('k2'),
          targetUnion: { $case: 'value', value: bytes('secret1') },
        }),
        Compare.create({
          result: CompareResult.GREATER,
          target: CompareTarget.MOD,
          key: bytes('k2'),
          targetUnion: { $case: 'modRevision', value: 0 },
        }),
      ],
      success: [put('k2', 'secret2'), range('k2')],
      failure: [put('k2', 'secret3'), { request: { $case: 'requestTxn', value: inner } }],
    });
    expect(txnText(TxnRequest.encode(request).finish())).toBe(
      'compare:<target:VALUE key:"k2" value_size:7  result:GREATER target:MOD key:"k2" ' +
        'mod_revision:0> success:<request_put:<key:"k2" value_size:7 > request_range:{key:"k2"}> ' +
        'failure:<request_put:<key:"k2" value_size:7 > request_txn:<compare:<> ' +
        'success:<request_put:<key:"nested" value_size:6 >> failure:<>>>',
    );
  });

  const entry = (request: Partial<InternalRequest>): string =>
    entryText(
      InternalRaftRequest.encode(
        InternalRaftRequest.create({
          header: { ID: 7n, username: '', authRevision: 0 },
          ...request,
        }),
      ).finish(),
    );

  it('shows the request of a log entry', () => {
    expect(entry({ put: PutRequest.create({ key: bytes('k3'), value: bytes('12345') }) })).toBe(
      'header:<ID:7> put:<key:"k3" value_size:5 >',
    );
    expect(entry({ deleteRange: DeleteRangeRequest.create({ key: bytes('x') }) })).toBe(
      'header:{ID:7} delete_range:{key:"x"}',
    );
    expect(entry({ leaseGrant: { TTL: 60, ID: 0x2040a28cabedb109n } })).toBe(
      'header:<ID:7> lease_grant:<ttl:60-second id:2040a28cabedb109>',
    );
  });

  it('hides passwords and tokens', () => {
    const login = { name: 'u', password: 'secret', simpleToken: 'token' };
    expect(entry({ authenticate: login })).toBe('header:<ID:7> authenticate:<name:u>');
    const user = { name: 'u', password: 'secret', options: undefined, hashedPassword: 'hash' };
    expect(entry({ authUserAdd: user })).toBe('header:<ID:7> auth_user_add:<name:u>');
    const change = { name: 'u', password: 'secret', hashedPassword: 'hash' };
    expect(entry({ authUserChangePassword: change })).toBe(
      'header:<ID:7> auth_user_change_password:<name:u>',
    );
  });

  it('escapes bytes that are not text', () => {
    const text = (key: Buffer): string =>
      rangeText(RangeRequest.encode(RangeRequest.create({ key })).finish());
    expect(text(bytes('a\nb\x1b[31m\u009bé€'))).toBe('key:"a\\nb\\x1b[31m\\u009bé€"');
    expect(text(Buffer.from([0x61, 0xff, 0x00]))).toBe('key:"a\\xff\\x00"');
  });

  it('is only the size if the request has very many fields or is malformed', () => {
    const request = TxnRequest.create({ success: new Array(5000).fill(range('k')) });
    const encoded = TxnRequest.encode(request).finish();
    expect(txnText(encoded)).toBe(`size:${encoded.length}`);
    expect(putText(Buffer.from([0x0a, 0x05, 0x61]))).toBe('size:3');
  });
});
