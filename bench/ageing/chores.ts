import type { Random } from '../../src/base/platform/random/random.js';
import type { Client } from '../../src/client/client.js';
import { until } from '../../test/support/until.js';
import type { Site } from './site.js';

export interface Chore {
  readonly site: Site;
  /** Root's clients, one for each member. */
  readonly members: readonly Client[];
  /** One of `members`. */
  readonly member: Client;
  readonly random: Random;
  readonly round: number;
}

/** What operators and networks do to a cluster now and then, in this order. */
export const CHORES: Readonly<Record<string, (chore: Chore) => Promise<void>>> = {
  /** It leaves no history, so a follower that lags must start anew. */
  async compaction({ member }) {
    const { header } = await member.put('/compacted', '');
    await member.kv.compact({ revision: header?.revision ?? 0 });
  },

  defragmentation: async ({ member }) => void (await member.maintenance.defragment()),

  async 'abandoned snapshot'({ member }) {
    for await (const _ of member.maintenance.snapshot()) return;
  },

  async 'user who comes and goes'({ site, member, round }) {
    const [user, password] = [`user-${round}`, 'secret'];
    await member.auth.userAdd({ name: user, password });
    try {
      await member.auth.userGrantRole(user, 'root');
      using client = site.client(site.endpoints('member'), { user, password });
      await client.get('/compacted');
    } finally {
      await member.auth.userDelete(user);
    }
  },

  async 'change of leader'({ members, random }) {
    const statuses = await Promise.all(members.map((each) => each.maintenance.status()));
    const ids = statuses.map(({ header }) => header?.memberId);
    const at = statuses.findIndex(({ leader }, index) => leader === ids[index]);
    const [leader, next] = [members[at], ids[(at + 1 + random.integer(2)) % ids.length]];
    if (leader === undefined || next === undefined) throw new Error('there is no leader');
    await leader.maintenance.moveLeader(next);
  },

  'replaced certificates': async ({ site }) => site.pki.renew(),

  async 'cut links'({ site, members, random }) {
    for (const link of site.clientLinks) link.cut();
    site.peerLinks[random.integer(site.peerLinks.length)]?.cut();
    const reads = () => Promise.all(members.map((each) => each.get('/compacted')));
    await until('all members serve again', () => reads().then(() => true));
  },
};
