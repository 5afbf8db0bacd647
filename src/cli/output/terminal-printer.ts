import { quoteGo } from '../../base/go-format.js';
import { plainText, shownKey, shownText } from '../../base/shown-key.js';
import type {
  Member,
  MemberAddResponse,
  MemberListResponse,
} from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { LeaseTimes } from '../../tools/read/cluster-state/cluster-state.js';
import type { AccessAnswer, NewMember } from './printer.js';
import { SimplePrinter } from './simple-printer.js';

/**
 * Prints the format `simple` on a terminal. Text is printed unchanged. Data with bytes that the
 * terminal could interpret is printed as a quoted string with escapes.
 */
export class TerminalPrinter extends SimplePrinter {
  readonly #hex: boolean;

  constructor(hex = false) {
    super(hex);
    this.#hex = hex;
  }

  override leaseTimeToLive(response: LeaseTimes, withKeys: boolean): Buffer {
    const keys = response.keys.map(shown);
    return super.leaseTimeToLive({ ...response, keys }, withKeys);
  }

  override memberList(response: MemberListResponse): Buffer {
    return super.memberList({ ...response, members: response.members.map(shownMember) });
  }

  override memberAdd(response: MemberAddResponse, added: NewMember): Buffer {
    const members = response.members.map(shownMember);
    const own = { name: shownName(added.name), peerUrls: shownName(added.peerUrls) };
    return super.memberAdd({ ...response, members }, own);
  }

  override access({ user, verdict, ...rest }: AccessAnswer): Buffer {
    const rules = verdict.rules.map((rule) => ({ ...rule, role: shownName(rule.role) }));
    return super.access({ ...rest, user: shownName(user), verdict: { ...verdict, rules } });
  }

  protected override readonly name = shownName;

  protected override key(key: Buffer): Buffer {
    return this.#hex ? super.key(key) : shown(key);
  }

  protected override permissionKey(key: Buffer): Buffer {
    // The range of a permission for all keys begins with the empty key. Print nothing for that key,
    // as etcdctl does, instead of `""`.
    return key.length === 0 ? key : shown(key);
  }

  protected override value(key: Buffer, value: Buffer): Buffer {
    if (this.#hex) return super.value(key, value);
    return plainText(value) === undefined ? Buffer.from(quoteGo(value)) : value;
  }
}

function shown(key: Buffer): Buffer {
  return Buffer.from(shownKey(key, 'text'));
}

/**
 * Escapes a name for the terminal. An empty name stays empty instead of becoming `""`, because
 * `member list` recognizes a member that has not started by its empty name.
 */
function shownName(name: string): string {
  return name === '' ? name : shownText(name);
}

/** Returns a member with its name and URLs escaped for the terminal. */
export function shownMember(member: Member): Member {
  const { name, peerURLs, clientURLs } = member;
  return {
    ...member,
    name: shownName(name),
    peerURLs: peerURLs.map(shownName),
    clientURLs: clientURLs.map(shownName),
  };
}
