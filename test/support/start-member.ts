import type { EtcdServer } from '../../src/server/server.js';
import { TestSettings } from '../../src/testing/settings.js';
import { type StartOptions, startConfigured } from '../../src/testing/start-member.js';

/** Starts one member on a platform of the test's choice, on free ports unless the flags name any. */
export function startMember(
  options: StartOptions & { readonly dataDirectory: string; readonly flags: readonly string[] },
): Promise<EtcdServer> {
  const { flags, dataDirectory: directory } = options;
  const settings = new TestSettings({ members: 'standalone', flags, storage: { directory } });
  return startConfigured(settings.configOf(0, { peerPorts: [] }), options);
}
