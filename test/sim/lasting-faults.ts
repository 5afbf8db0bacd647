import type { SimulatedMember } from './member.js';
import type { SimulatedNetwork } from './network.js';
import { pick } from './profile.js';

/** What a member outside the majority suffers for ever, besides the faults that it has. */
const LASTING_FAULTS = [
  'none',
  'off',
  'off',
  'frozen',
  'deaf',
  'mute',
  'one link',
  'hung disk',
  'hung database',
] as const;

/**
 * Gives a member outside the majority a lasting fault.
 * @returns a function that ends what healing the cluster does not end
 */
export function afflict(
  member: SimulatedMember,
  majority: readonly SimulatedMember[],
  {
    network,
    trace,
  }: { readonly network: SimulatedNetwork; readonly trace: (text: string) => void },
): () => void {
  const fault = pick(network.random, LASTING_FAULTS);
  trace(`for ever: ${member.name} ${fault}`);
  member.start();
  if (fault === 'off') {
    member.isOff = true;
    member.crash('tear');
  }
  if (fault === 'hung disk') member.disk.hang = 'all';
  if (fault === 'hung database') member.disk.hang = 'database';
  if (fault === 'frozen') member.process?.pause(Number.MAX_SAFE_INTEGER);
  for (const [at, { id }] of majority.entries()) {
    const isCut = fault === 'one link' && at > 0;
    if (isCut || fault === 'deaf') network.cut(id, member.id);
    if (isCut || fault === 'mute') network.cut(member.id, id);
  }
  return () => {
    if (fault === 'frozen') member.crash('keep');
  };
}
