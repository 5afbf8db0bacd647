import { expect, it } from 'vitest';
import {
  etcdkitLine,
  etcdkitWords,
  repeatedVariables,
  withoutLogin,
} from '../../src/base/command-variables.js';

it('a repeated line has the address of its shell and what was emptied, but no secret', () => {
  const variables = repeatedVariables({
    ETCDCTL_ENDPOINTS: 'https://u:secret@[::1]:2379',
    ETCDCTL_USER: 'root:secret',
    ETCDCTL_CERT: '',
    ETCDCTL_WRITE_OUT: '',
  });
  expect(etcdkitLine(['get', 'a b'], variables)).toMatch(
    /^ETCDCTL_ENDPOINTS='https:\S+\[::1\]:2379' ETCDCTL_CERT= etcdkit get 'a b'$/,
  );
  expect(Object.values(variables).join()).not.toContain('secret');
});

it('a flag takes the place of its variable', () => {
  expect(etcdkitWords(['endpoints'], { ETCDCTL_ENDPOINTS: 'a' })).toEqual(['etcdkit']);
});

it('only a login that the shell has is emptied', () => {
  const shell = { ETCDCTL_PASSWORD: 'secret', ETCDCTL_CERT: 'c' };
  expect(etcdkitLine(['doctor'], withoutLogin(shell))).toBe('ETCDCTL_PASSWORD= etcdkit doctor');
});
