import { expect, it } from 'vitest';
import type { Client } from '../../../src/client/client.js';
import { findMembers } from '../../../src/tools/doctor/collect/find-members.js';
import { Omissions } from '../../../src/tools/doctor/collect/omissions.js';
import { PortSurvey } from '../../../src/tools/doctor/collect/port-survey.js';
import { freePort } from '../../support/loopback.js';
import { PATIENCE_MILLIS } from '../../support/patience.js';

/** Returns the schemes of the endpoints that get a client, in a cluster with a member of each. */
async function connectedSchemes(hasLogin: boolean): Promise<string[]> {
  const urls = [`https://127.0.0.1:${await freePort()}`, `http://127.0.0.1:${await freePort()}`];
  const members = urls.map((url, at) => {
    return { ID: BigInt(at + 1), name: `m${at}`, peerURLs: [], clientURLs: [url] };
  });
  const schemes: string[] = [];
  const connect = async (endpoint: string) => {
    schemes.push(new URL(endpoint).protocol);
    const header = { clusterId: 1n, memberId: BigInt(urls.indexOf(endpoint) + 1) };
    return {
      deadlineIn: () => 0,
      ready: async () => {},
      maintenance: { status: async () => ({ header, leader: 1n, errors: [] }) },
      cluster: { memberList: async () => ({ members }) },
    } as unknown as Client;
  };
  const limits = {
    environment: {},
    connectMillis: PATIENCE_MILLIS,
    timeoutMillis: PATIENCE_MILLIS,
  };
  await findMembers({
    endpoints: urls.slice(0, 1),
    access: { ...limits, connect, callOptions: () => ({}), tls: undefined, hasLogin },
    formerMembers: [],
    survey: new PortSurvey({ ...limits, expectsTls: false, identity: undefined }),
    omissions: new Omissions(),
  });
  return schemes;
}

it('a login that was given for TLS is not sent to a member without it', async () => {
  expect(await connectedSchemes(true)).toEqual(['https:']);
  expect(await connectedSchemes(false)).toEqual(['https:', 'http:']);
});
