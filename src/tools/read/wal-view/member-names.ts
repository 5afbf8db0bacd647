import type { Fs } from '../../../base/platform/files/fs.js';
import { decodeMember, formatId } from '../../../member/membership/member.js';
import type { LoggedRequest } from '../../../member/replay/outcomes/logged-request.js';
import { isUnusable } from '../../../member/replay/outcomes/stored-facts.js';
import { DecodeError } from '../../../protocol/proto/decode-error.js';
import { ConfChangeType } from '../../../protocol/proto/gen/raftpb/raft.js';
import { rowsOf } from '../../../storage/offline/database.js';
import { withDatabase } from '../../files/database/database.js';

/** Further members are shown by their ids. */
const MAX_MEMBERS = 10_000;

/** The names and peer URLs of members, as far as a database and the entries of a WAL have them. */
export class MemberNames {
  readonly #names = new Map<bigint, string>();
  readonly #peerUrls = new Map<bigint, readonly string[]>();

  /** Returns the id in hexadecimal if the name is unknown. A name is not escaped. */
  nameOf(id: bigint): string {
    return this.#names.get(id) ?? formatId(id);
  }

  peerUrlsOf(id: bigint): readonly string[] {
    return this.#peerUrls.get(id) ?? [];
  }

  async readDatabase(fs: Fs, path: string): Promise<void> {
    try {
      const rows = await withDatabase(fs, path, (database) => rowsOf(database, 'members'));
      for (const [, value] of rows) this.#learn(describedMember(value));
    } catch (error) {
      // A running member may be rewriting the page. Ids serve in place of names.
      if (!isUnusable(error)) throw error;
    }
  }

  take(logged: LoggedRequest): void {
    if (logged.kind === 'clusterMemberAttrSet') {
      const { memberID: id, memberAttributes } = logged.request;
      this.#learn({ id, name: memberAttributes?.name ?? '', peerUrls: [] });
    } else if (
      logged.kind === 'conf' &&
      logged.request.type !== ConfChangeType.ConfChangeRemoveNode
    ) {
      this.#learn(describedMember(logged.request.context));
    }
  }

  #learn(member: { id: bigint; name: string; peerUrls: readonly string[] } | undefined): void {
    if (member === undefined || Math.max(this.#names.size, this.#peerUrls.size) >= MAX_MEMBERS)
      return;
    if (member.name !== '') this.#names.set(member.id, member.name);
    if (member.peerUrls.length > 0) this.#peerUrls.set(member.id, member.peerUrls);
  }
}

/** Decodes etcd's description of a member. Raft needs only the id, so it may be absent or invalid. */
export function describedMember(
  json: Buffer | undefined,
): ReturnType<typeof decodeMember> | undefined {
  try {
    return json?.length ? decodeMember(json.toString()) : undefined;
  } catch (error) {
    if (error instanceof SyntaxError || error instanceof DecodeError) return undefined;
    throw error;
  }
}
