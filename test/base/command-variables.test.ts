import { expect, it } from 'vitest';
import { emptiedIn, etcdkitLine, variablesIn } from '../../src/base/command-variables.js';

function line(words: string, ...settings: string[]): string {
  const environment = Object.fromEntries(settings.map((each) => `ETCDCTL_${each}`.split('=')));
  return etcdkitLine(words.split(' '), variablesIn({ ...environment, HOME: '/' }));
}

it('a command empties the variables of its flags, and no others', () => {
  expect(line('get k --endpoints=a --cacert=c', 'ENDPOINTS=b', 'CACERT=d', 'USER=u')).toBe(
    'ETCDCTL_ENDPOINTS= ETCDCTL_CACERT= etcdkit get k --endpoints=a --cacert=c',
  );
  expect(line('get k --endpoints=a', 'USER=u')).toBe('etcdkit get k --endpoints=a');
  expect(line('get -- --endpoints=a', 'ENDPOINTS=b')).toBe('etcdkit get -- --endpoints=a');
});

it('a command that was printed passes on what it has emptied', () => {
  expect(line('get k --endpoints=a', 'ENDPOINTS=', 'PASSWORD=')).toBe(
    'ETCDCTL_ENDPOINTS= ETCDCTL_PASSWORD= etcdkit get k --endpoints=a',
  );
});

it('an emptied address stays empty without its flag, or the line would reach another cluster', () => {
  expect(line('get k --kubeadm', 'ENDPOINTS=', 'CERT=', 'WRITE_OUT=')).toBe(
    'ETCDCTL_ENDPOINTS= ETCDCTL_CERT= etcdkit get k --kubeadm',
  );
});

it('a command that repeats flags keeps the variables that the first one has used', () => {
  const environment = { ETCDCTL_ENDPOINTS: '', ETCDCTL_DISCOVERY_SRV: 'd', ETCDCTL_USER: 'u' };
  expect(etcdkitLine(['get', '--context=c', '--endpoints=a'], emptiedIn(environment))).toBe(
    'ETCDCTL_ENDPOINTS= etcdkit get --context=c --endpoints=a',
  );
});

it('discovery does not take the place of its endpoints', () => {
  expect(line('get k --endpoints=a', 'DISCOVERY_SRV=d')).toBe(
    'ETCDCTL_DISCOVERY_SRV= etcdkit get k --endpoints=a',
  );
  expect(line('get k', 'DISCOVERY_SRV=d')).toBe('etcdkit get k');
});
