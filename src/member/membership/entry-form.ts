import { compareReleases, parseFullRelease } from '../../base/release.js';
import { Request } from '../../protocol/proto/gen/etcdserverpb/etcdserver.js';
import {
  ClusterMemberAttrSetRequest,
  ClusterVersionSetRequest,
} from '../../protocol/proto/gen/membershippb/membership.js';
import { encodeInternalRequest } from '../../protocol/proto/hot/internal-request.js';
import { encodeAttributes } from '../../storage/snap/v2-store-json.js';
import { formatId } from './member.js';

/** The name and client URLs that a member publishes to the others. */
export interface MemberAttributes {
  readonly name: string;
  readonly clientUrls: readonly string[];
}

/**
 * The encoding of log entries that set member attributes or the cluster version. The `v2` form is a
 * request to the v2 store, as etcd 3.4 and 3.5 write it. The `v3` form is a request that 3.5 and
 * later can read.
 */
export type EntryForm = 'v2' | 'v3';

/** The first release that reads the v3 form. etcd 3.4 panics on it. */
const FIRST_WITH_V3 = { major: 3, minor: 5 };
/**
 * The cluster version that is set when some member could not be reached. This version says nothing
 * about the members' releases.
 */
const UNDECIDED = { major: 3, minor: 0 };

/**
 * Chooses the form that all members can read.
 * @param clusterVersion the cluster version; no member runs an older release
 * @param peers the releases of the other members; undefined if a member could not be reached
 */
export function entryForm(
  clusterVersion: string | undefined,
  peers: readonly (string | undefined)[],
): EntryForm {
  const cluster = parseFullRelease(clusterVersion) ?? UNDECIDED;
  if (compareReleases(cluster, FIRST_WITH_V3) >= 0) return 'v3';
  const known = peers.map(parseFullRelease).filter((release) => release !== undefined);
  // Choosing v2 is safe even if other members report 3.7. etcd 3.7 can't run beside 3.4, so those
  // members must be etcdkit, which reads both forms.
  if (known.some((release) => compareReleases(release, FIRST_WITH_V3) < 0)) return 'v2';
  // etcd 3.7 panics on the v2 form, so use that form only if an unreachable member may need it.
  // Such a member may be as old as the cluster version.
  const isOpen = known.length < peers.length && compareReleases(cluster, UNDECIDED) > 0;
  return isOpen ? 'v2' : 'v3';
}

/** Encodes the entry with which a member publishes its name and client URLs. */
export function attributesEntry(
  form: EntryForm,
  requestId: bigint,
  memberId: bigint,
  attributes: MemberAttributes,
): Buffer {
  if (form === 'v2') {
    const path = `/0/members/${formatId(memberId)}/attributes`;
    return storeRequest(requestId, path, encodeAttributes(attributes));
  }
  const { name, clientUrls } = attributes;
  const request = { memberID: memberId, memberAttributes: { name, clientUrls: [...clientUrls] } };
  const payload = ClusterMemberAttrSetRequest.encode(request).finish();
  return encodeInternalRequest(headerOf(requestId), 'clusterMemberAttrSet', payload);
}

/** Encodes the entry that sets the cluster version, `major.minor.0`. */
export function versionEntry(form: EntryForm, requestId: bigint, version: string): Buffer {
  if (form === 'v2') return storeRequest(requestId, '/0/version', version);
  const payload = ClusterVersionSetRequest.encode({ ver: version }).finish();
  return encodeInternalRequest(headerOf(requestId), 'clusterVersionSet', payload);
}

function headerOf(id: bigint) {
  return { id, username: '', authRevision: 0 };
}

/**
 * Encodes a put into the v2 store. All fields are written, even those that are zero: decoders use
 * one of these fields to distinguish this request from an InternalRaftRequest.
 */
function storeRequest(id: bigint, path: string, value: string): Buffer {
  const request = Request.create({
    ID: id,
    Method: 'PUT',
    Path: path,
    Val: value,
    Dir: false,
    PrevValue: '',
    PrevIndex: 0,
    Expiration: 0n,
    Wait: false,
    Since: 0,
    Recursive: false,
    Sorted: false,
    Quorum: false,
    Time: 0n,
    Stream: false,
  });
  return Buffer.from(Request.encode(request).finish());
}
