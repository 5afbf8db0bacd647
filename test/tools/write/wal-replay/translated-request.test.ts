import { describe, expect, it } from 'vitest';
import {
  Compare,
  Compare_CompareResult as CompareResult,
  Compare_CompareTarget as CompareTarget,
  DeleteRangeRequest,
  PutRequest,
  TxnRequest,
} from '../../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { RequestTimes } from '../../../../src/tools/write/wal-replay/request-times.js';
import {
  leasesOf,
  RequestTranslator,
  touchedKeys,
} from '../../../../src/tools/write/wal-replay/translated-request.js';

const key = Buffer.from('pod');
const put = (lease = 0n) => PutRequest.create({ key, value: Buffer.from('x'), lease });

/**
 * Returns an update like those of the Kubernetes API server: it succeeds only if the key still has
 * the revision that was read.
 */
function update(modRevision: number, lease = 0n): TxnRequest {
  const compare = Compare.create({
    key,
    target: CompareTarget.MOD,
    targetUnion: { $case: 'modRevision', value: modRevision },
  });
  const success = [{ request: { $case: 'requestPut' as const, value: put(lease) } }];
  return TxnRequest.create({ compare: [compare], success });
}

describe('logged writes, translated for another cluster', () => {
  /**
   * Creates a translator. Its `update` returns whether the translated update succeeds, or undefined
   * if that depends on the state of the target cluster.
   */
  function translator() {
    const translated = new RequestTranslator();
    return {
      translated,
      update: (modRevision: number, lease = 0n): boolean | undefined => {
        const logged = { kind: 'txn' as const, request: update(modRevision, lease) };
        const result = translated.translate(logged, (id) => id);
        if (result.isOutdated) return false;
        return result.kind === 'txn' && result.request.compare.length === 0 ? true : undefined;
      },
      remove: () =>
        translated.translate(
          { kind: 'deleteRange', request: DeleteRangeRequest.create({ key }) },
          (id) => id,
        ),
    };
  }

  it('contain no revisions of the source cluster, and fail if they failed in that cluster', () => {
    const log = translator();
    expect(log.update(10)).toBe(true);
    expect(log.update(10)).toBe(false);
    expect(log.update(12)).toBe(true);
    expect(log.update(0)).toBe(false);
    log.remove();
    expect(log.update(12)).toBe(false);
    expect(log.update(0)).toBe(true);
    expect(log.update(12)).toBe(false);
  });

  it('let the target cluster check whether an unknown key exists', () => {
    const log = translator();
    expect(log.update(0)).toBeUndefined();
    expect(log.update(0)).toBe(false);
    expect(log.update(5, 7n)).toBe(true);
    log.translated.revoke(7n);
    expect(log.update(0)).toBe(true);
  });

  it('do not treat the revision in a less-than comparison as a revision that the client has read', () => {
    const log = translator();
    const request = update(Number.MAX_SAFE_INTEGER);
    for (const compare of request.compare) compare.result = CompareResult.LESS;
    log.translated.translate({ kind: 'txn', request }, (id) => id);
    expect(log.update(10)).toBe(true);
  });

  it('let the target cluster check a key after a write that may or may not have changed it', () => {
    const log = translator();
    expect(log.update(10)).toBe(true);
    const nested = { request: { $case: 'requestTxn' as const, value: update(12) } };
    const request = TxnRequest.create({ failure: [nested] });
    log.translated.translate({ kind: 'txn', request }, (id) => id);
    expect(log.update(0)).toBeUndefined();
  });

  it('use the lease ids of the target cluster', () => {
    const logged = { kind: 'txn' as const, request: update(3, 7n) };
    expect(leasesOf(logged)).toEqual([7n]);
    const { request } = new RequestTranslator().translate(logged, (id) => id + 1n);
    expect(request).toMatchObject({ success: [{ request: { value: { lease: 8n } } }] });
  });

  it('depend on the keys that they compare and write', () => {
    const pod = { start: 'pod', end: 'pod\0' };
    expect(touchedKeys({ kind: 'put', request: put() })).toEqual([pod]);
    expect(touchedKeys({ kind: 'txn', request: update(3) })).toEqual([pod, pod]);
  });
});

it('request times are known if the request ids advance with the clock', () => {
  const start = (5n << 48n) | (1_000_000n << 8n);
  const known = new RequestTimes();
  for (let at = 0n; at < 40n; at++) known.add(start + ((at / 2n) << 8n) + (at % 2n) + 1n);
  expect(known.areKnown).toBe(true);
  const counted = new RequestTimes();
  for (let at = 0n; at < 2_000n; at++) counted.add(start + at);
  expect(counted.areKnown).toBe(false);
});
