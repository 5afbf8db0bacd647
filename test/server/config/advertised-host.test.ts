import { expect, it } from 'vitest';
import { parseServerConfig } from '../../../src/server/config/parse-server-config.js';
import { config, messages } from './support.js';

const HOST = '192.0.2.7';

function parse(argv: readonly string[], yaml = '', detect = () => HOST) {
  return parseServerConfig(argv, {}, () => yaml, undefined, detect);
}

const textsOf = (urls: readonly { readonly text: string }[]): string[] =>
  urls.map(({ text }) => text);

it.each(['m1', 'default'])(
  'advertises the address of the machine to peers if %s listens for them on all addresses',
  (name) => {
    const parsed = parse([`--name=${name}`, '--listen-peer-urls=http://0.0.0.0:3380']);
    const { advertisePeerUrls, advertiseClientUrls, initialClusterText } = config(parsed);
    expect(textsOf(advertisePeerUrls)).toEqual([`http://${HOST}:3380`]);
    expect(textsOf(advertiseClientUrls)).toEqual(['http://localhost:2379']);
    expect(initialClusterText).toBe(`${name}=http://${HOST}:3380`);
    expect(parsed.logs).toContainEqual({
      level: 'info',
      message: 'detected default host for advertise',
      fields: { host: HOST },
    });
  },
);

it('advertises the machine’s address to clients if a file sets listen-client-urls to 0.0.0.0', () => {
  const parsed = parse(['--config-file=f'], 'listen-client-urls: http://0.0.0.0:3379');
  expect(textsOf(config(parsed).advertiseClientUrls)).toEqual([`http://${HOST}:3379`]);
});

it.each([
  ['a listener on one address', ['--listen-peer-urls=http://127.0.0.1:3380']],
  [
    'advertised URLs that are set',
    ['--listen-peer-urls=http://0.0.0.0:3380', '--initial-advertise-peer-urls=http://127.0.0.1:1'],
  ],
])('does not look for the address of the machine with %s', (_case, argv) => {
  const parsed = parse(argv);
  expect(textsOf(config(parsed).advertisePeerUrls).join()).not.toContain(HOST);
  expect(messages(parsed)).not.toContain('detected default host for advertise');
});

it('keeps localhost if the machine has no default route', () => {
  const parsed = parse(['--listen-peer-urls=http://0.0.0.0:3380'], '', () => {
    throw new Error('could not find default route');
  });
  expect(textsOf(config(parsed).advertisePeerUrls)).toEqual(['http://localhost:2380']);
  expect(parsed.logs).toContainEqual({
    level: 'info',
    message: 'failed to detect default host',
    fields: { error: 'could not find default route' },
  });
});
