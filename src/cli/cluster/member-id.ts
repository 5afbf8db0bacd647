import { errorMessage } from '../../base/errors.js';
import { parseGoUint } from '../../base/flags/flag-values.js';
import { quoteGo } from '../../base/go-format.js';
import { shownText } from '../../base/shown-key.js';
import type { CallOptions } from '../../client/caller.js';
import type { Client } from '../../client/client.js';
import type { Member } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { singleArgument } from '../args/argument-count.js';
import type { ProgramName } from '../catalog/programs.js';
import { badArguments } from '../exit.js';

/** A member's id, its name, or a short word such as `db1` that can be either. */
export type MemberChoice = bigint | string | { readonly id: bigint; readonly name: string };

/** Ids are hashes of 64 bits. Fewer digits than this are more likely a name. */
const MIN_ID_DIGITS = 12;

/**
 * Parses the only argument of a `member` command.
 * @throws CommandFailure
 */
export function memberArgument(positionals: readonly string[], program: ProgramName): MemberChoice {
  const text = singleArgument(positionals, 'member ID is not provided');
  return memberChoice(
    text,
    program,
    (cause) => `bad member ID arg (${cause}), expecting ID in Hex`,
  );
}

/**
 * A valid id is always taken as an id, as in etcdctl. Only `etcdkit` takes other words as names.
 * @param refusal builds etcdctl's message for an invalid id
 * @throws CommandFailure
 */
export function memberChoice(
  text: string,
  program: ProgramName,
  refusal: (cause: string) => string = (cause) => cause,
): MemberChoice {
  try {
    const id = parseGoUint(text, 16);
    return program === 'etcdkit' && text.length < MIN_ID_DIGITS ? { id, name: text } : id;
  } catch (error) {
    // A member that has not started has the empty name, and so has a variable that is not set.
    if (program === 'etcdkit' && text !== '') return text;
    throw badArguments(refusal(errorMessage(error)));
  }
}

/** @throws CommandFailure unless a name belongs to exactly one member; RpcError */
export async function memberIdOf(
  choice: MemberChoice,
  client: Client,
  options: CallOptions,
): Promise<bigint> {
  if (typeof choice === 'bigint') return choice;
  const { members } = await client.cluster.memberList(true, options);
  if (typeof choice !== 'string') return idOfShortWord(choice, members);
  const [member, other] = members.filter(({ name }) => name === choice);
  if (member !== undefined && other === undefined) return member.ID;
  const known = members.map(
    ({ ID, name }) => `${ID.toString(16)} (${name === '' ? 'not started' : shownText(name)})`,
  );
  const subject = member === undefined ? 'no member has' : 'several members have';
  throw badArguments(`${subject} the name ${quoteGo(choice)}`, {
    hint: `the members are ${known.join(', ')}`,
  });
}

/** @throws CommandFailure if only a name matches, where etcd's "member not found" would mislead */
function idOfShortWord(
  { id, name }: Exclude<MemberChoice, bigint | string>,
  members: readonly Member[],
): bigint {
  const named = members.find((member) => member.name === name);
  if (named === undefined || members.some(({ ID }) => ID === id)) return id;
  throw badArguments(`${name} is hexadecimal, and so is taken as an id, which no member has`, {
    hint: `the member with that name has the id ${named.ID.toString(16)}`,
  });
}
