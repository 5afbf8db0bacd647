import { describe, expect, it } from 'vitest';
import {
  parseNameSearch,
  resolveServices,
  searchedNames,
} from '../../../../src/base/platform/network/dns-services.js';

describe('search domains', () => {
  it.each([
    ['search a.example b.example.\n', ['a.example', 'b.example'], 1],
    ['domain a.example\nsearch b.example\n', ['b.example'], 1],
    ['search b.example\ndomain a.example ignored\n', ['a.example'], 1],
    ['# search x\n; search y\nnameserver 127.0.0.1\n', ['own.example'], 1],
    ['search .\n', ['own.example'], 1],
    ['\tsearch\ta.example\noptions edns0 ndots:5\n', ['a.example'], 5],
    ['search a.example\noptions ndots:99\n', ['a.example'], 15],
  ])('are read from %j', (text, domains, dots) => {
    expect(parseNameSearch(text, 'host.own.example')).toEqual({ domains, dots });
  });

  it('are empty for a host without a domain', () => {
    expect(parseNameSearch('', 'host')).toEqual({ domains: [], dots: 1 });
  });

  it('are appended to names that do not end with a dot', () => {
    const search = { domains: ['a', 'b'], dots: 2 };
    expect(searchedNames('x.y', search)).toEqual(['x.y.a', 'x.y.b', 'x.y']);
    expect(searchedNames('x.y.z', search)).toEqual(['x.y.z', 'x.y.z.a', 'x.y.z.b']);
    expect(searchedNames('x.y.', search)).toEqual(['x.y']);
  });
});

describe('SRV records', () => {
  const record = (name: string, priority: number) => ({ name, port: 2379, priority });
  const search = { domains: ['a.example', 'b.example'], dots: 1 };

  it('come from the first name that has records, and are sorted by priority', async () => {
    const asked: string[] = [];
    const records = await resolveServices(
      '_etcd-client._tcp.cluster',
      async (name) => {
        asked.push(name);
        if (!name.endsWith('.b.example')) throw new Error('ENOTFOUND');
        return [record('second', 2), record('first', 1)];
      },
      search,
    );
    expect(records.map(({ name }) => name)).toEqual(['first', 'second']);
    expect(asked).toEqual([
      '_etcd-client._tcp.cluster',
      '_etcd-client._tcp.cluster.a.example',
      '_etcd-client._tcp.cluster.b.example',
    ]);
  });

  it('throw the last error if no name can be resolved', async () => {
    const failing = resolveServices('x', (name) => Promise.reject(new Error(name)), search);
    await expect(failing).rejects.toThrow(/^x$/);
  });
});
