import { expect, it } from 'vitest';
import { ConnectionNotices } from '../../../src/cli/connection/connection-notices.js';
import type { Terminal } from '../../../src/cli/terminal/terminal.js';
import type { Client } from '../../../src/client/client.js';
import { ManualClock } from '../../support/manual-clock.js';

it('reports an interruption once, and again when its reason becomes one of TLS', () => {
  const clock = new ManualClock();
  const said: string[] = [];
  const terminal = { error: (text: string) => void said.push(text) };
  let layer = '';
  const diagnoses = () => [{ endpoint: 'a', layer, problem: layer }];
  const client = { isConnected: false, connect: () => {}, diagnoses };
  new ConnectionNotices(terminal as Terminal, clock, [client as unknown as Client]);
  for (layer of ['tcp', 'dns', 'tls', 'tls', 'tcp', 'tls']) clock.advance(5_000);
  expect(said.map((text) => text.slice(-4, -1))).toEqual(['tcp', 'tls']);
});
