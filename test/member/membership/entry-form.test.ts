import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import { decodeLoggedRequest } from '../../../src/member/apply/store-request.js';
import {
  attributesEntry,
  entryForm,
  versionEntry,
} from '../../../src/member/membership/entry-form.js';
import { Request } from '../../../src/protocol/proto/gen/etcdserverpb/etcdserver.js';
import { InternalRaftRequest } from '../../../src/protocol/proto/gen/etcdserverpb/raft_internal.js';
import {
  ClusterMemberAttrSetRequest,
  ClusterVersionSetRequest,
} from '../../../src/protocol/proto/gen/membershippb/membership.js';
import type { InternalRequest } from '../../../src/protocol/proto/hot/internal-request.js';
import { readWal } from '../../../src/storage/wal/reader.js';
import { unpackRealEtcd } from '../../support/recorded-directory.js';
import { tempDir } from '../../support/temp-dir.js';

const ATTRIBUTES = { name: 'a<b', clientUrls: ['http://127.0.0.1:2379'] };

describe('the encoding of attributes and versions', () => {
  it.each([
    // The cluster version excludes 3.4 members, even if the versions of some members are unknown.
    ['3.7.0', [undefined], 'v3'],
    ['3.5.0', ['3.5.30', undefined], 'v3'],
    // There may be 3.4 members.
    ['3.4.0', ['3.4.23', '3.5.30'], 'v2'],
    ['3.4.0', [undefined, undefined], 'v2'],
    ['3.4.0', ['3.5.1', undefined], 'v2'],
    // A member that reports 3.7 in a 3.4 cluster must be etcdkit. The member of unknown version may
    // be etcd 3.4.
    ['3.4.0', ['3.7.1', undefined], 'v2'],
    // All members are later than 3.4.
    ['3.4.0', ['3.5.1', '3.6.0'], 'v3'],
    // The v3 form would make the 3.4 member panic.
    ['3.0.0', ['3.4.23', undefined], 'v2'],
    [undefined, ['3.4.23', '3.6.1'], 'v2'],
    ['3.4.0', ['3.4.23', '3.7.1'], 'v2'],
    // Neither the cluster version nor a member indicates that there is a 3.4 member.
    [undefined, [], 'v3'],
    ['3.0.0', [undefined], 'v3'],
    [undefined, ['3.7.1', undefined], 'v3'],
    [undefined, ['3.5.30'], 'v3'],
  ] as const)('at %s with peers of %j is %s', (cluster, peers, form) => {
    expect(entryForm(cluster, peers)).toBe(form);
  });
});

describe('encoded entries', () => {
  it('are internal requests with a header in the v3 form', () => {
    const attributes = attributesEntry('v3', 5n, 0xabcn, ATTRIBUTES);
    expect(InternalRaftRequest.decode(attributes)).toMatchObject({
      header: { ID: 5n, username: '' },
      clusterMemberAttrSet: { memberID: 0xabcn, memberAttributes: ATTRIBUTES },
    });
    const version = versionEntry('v3', 6n, '3.6.0');
    expect(InternalRaftRequest.decode(version)).toMatchObject({
      header: { ID: 6n },
      clusterVersionSet: { ver: '3.6.0' },
    });
  });

  it('are puts into the v2 store in the v2 form', () => {
    expect(Request.decode(attributesEntry('v2', 5n, 0xabcn, ATTRIBUTES))).toMatchObject({
      ID: 5n,
      Method: 'PUT',
      Path: '/0/members/abc/attributes',
      Val: '{"name":"a\\u003cb","clientURLs":["http://127.0.0.1:2379"]}',
    });
    expect(Request.decode(versionEntry('v2', 6n, '3.4.0'))).toMatchObject({
      ID: 6n,
      Method: 'PUT',
      Path: '/0/version',
      Val: '3.4.0',
    });
  });

  it.each(['v2', 'v3'] as const)('decode to the original request in the %s form', (form) => {
    const attributes = decodeLoggedRequest(attributesEntry(form, 5n, 0xabcn, ATTRIBUTES));
    expect(attributes).toMatchObject({ id: 5n, kind: 'clusterMemberAttrSet', header: { id: 5n } });
    expect(ClusterMemberAttrSetRequest.decode(attributes?.request ?? Buffer.alloc(0))).toEqual({
      memberID: 0xabcn,
      memberAttributes: ATTRIBUTES,
    });
    const version = decodeLoggedRequest(versionEntry(form, 6n, '3.4.0'));
    expect(version).toMatchObject({ id: 6n, kind: 'clusterVersionSet' });
    expect(version?.request.toString('latin1')).toBe('\n\x053.4.0');
  });
});

/**
 * Encodes a request in the v2 form. Returns undefined unless the request sets the cluster version
 * or member attributes.
 */
function rewritten({ id, kind, request }: InternalRequest): Buffer | undefined {
  if (kind === 'clusterVersionSet') {
    return versionEntry('v2', id, ClusterVersionSetRequest.decode(request).ver);
  }
  if (kind !== 'clusterMemberAttrSet') return undefined;
  const { memberID, memberAttributes } = ClusterMemberAttrSetRequest.decode(request);
  return attributesEntry('v2', id, memberID, memberAttributes ?? { name: '', clientUrls: [] });
}

describe.each(['3.4.23', '3.5.30'])('the log of etcd %s', (version) => {
  it('contains exactly the bytes that we encode', async () => {
    const directory = unpackRealEtcd(version, await tempDir());
    const { entries } = await readWal(nodeFs, join(directory, 'member/wal'));
    const seen: unknown[] = [];
    for (const { type, data } of entries) {
      if (type !== 0 || data.length === 0) continue;
      const found = decodeLoggedRequest(data);
      const written = found === undefined ? undefined : rewritten(found);
      if (found === undefined || written === undefined) continue;
      expect(written.equals(data)).toBe(true);
      seen.push(found.kind);
    }
    expect(new Set(seen)).toEqual(new Set(['clusterMemberAttrSet', 'clusterVersionSet']));
  });
});
