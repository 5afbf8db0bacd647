import { it } from 'vitest';
import { expectEqualAfterKills } from '../tools/cluster/mirror/killed-mirror.js';
import { server } from '../tools/cluster/mirror/scene.js';

const KILLS = Number(process.env.ETCDKIT_MIRROR_KILLS ?? 6);

it(
  `a mirror that is killed ${KILLS} times under load ends equal to its source, leases included`,
  { timeout: 60_000 * (2 + KILLS) },
  async () => expectEqualAfterKills(await server(), await server(), KILLS),
);
