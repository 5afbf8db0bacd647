import { it } from 'vitest';
import { scaled } from '../support/scale.js';
import { expectEqualAfterKills } from '../tools/cluster/mirror/killed-mirror.js';
import { server } from '../tools/cluster/mirror/scene.js';

const KILLS = scaled(6);

it(`a mirror that is killed ${KILLS} times under load ends equal to its source, leases included`, async () =>
  expectEqualAfterKills(await server(), await server(), KILLS));
