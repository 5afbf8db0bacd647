import { afterAll, beforeAll, describe, it } from 'vitest';
import {
  compareInvocation,
  describeInvocations,
  isComparable,
  openRunners,
  startServers,
} from './compare.js';
import { ALARM, QUOTA } from './invocations/alarm.js';

describeInvocations('under an alarm', ALARM);

describe.skipIf(!isComparable)('under a quota', () => {
  let servers: Awaited<ReturnType<typeof startServers>>;
  let runners: ReturnType<typeof openRunners>;

  beforeAll(async () => {
    servers = await startServers(['--quota-backend-bytes=2000000']);
    runners = openRunners(servers);
  });

  afterAll(async () => {
    runners?.close();
    await servers?.stop();
  });

  // Each test continues from the state that the previous test left, so the tests do not call
  // `level`, which would empty the servers. The revisions of the servers differ, because the file
  // format decides how much fits into the quota.
  it.each(QUOTA)('$name', async (invocation) => {
    await compareInvocation(runners, invocation);
  });
});
