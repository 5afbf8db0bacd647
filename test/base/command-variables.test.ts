import { expect, it } from 'vitest';
import { emptiedIn, etcdkitLine, loginVariables } from '../../src/base/command-variables.js';

it('a repeated line empties what was emptied of its cluster, and sets nothing', () => {
  const shell = { ETCDCTL_ENDPOINTS: 'a', ETCDCTL_CERT: '', ETCDCTL_WRITE_OUT: '' };
  expect(etcdkitLine(['get', 'a b'], emptiedIn(shell))).toBe("ETCDCTL_CERT= etcdkit get 'a b'");
});

it('only a login that the shell has is emptied', () => {
  const shell = { ETCDCTL_PASSWORD: 'secret', ETCDCTL_CERT: 'c' };
  expect(etcdkitLine(['doctor'], loginVariables(shell))).toBe('ETCDCTL_PASSWORD= etcdkit doctor');
});
