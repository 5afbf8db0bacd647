import { expect, it } from 'vitest';
import { isPrivateLine } from '../../../../src/cli/program/batch/prompt-history.js';

it.each([
  'get a --password x',
  'get a --pasword=x',
  'get a --user root:x',
  "get a --user='the root:x'",
  'make-mirror b:1 --dest-user root:x',
  'get a --auth-jwt-token x',
  'get a -u root:x',
  'user add alice:x',
  'user add alice x',
  'user passwd alice x',
  'etcdkit us add alice --new-user-password x',
  'backup run --to https://me:x@host/',
  'put /db/Password x',
  ' put a b',
])('keeps "%s" out of the history', (line) => {
  expect(isPrivateLine(line)).toBe(true);
});

it.each([
  'get a --user root --endpoints host:2379',
  'get /registry/secrets/ --prefix --show-secrets',
  'user passwd alice',
  'user add alice --interactive=false',
  'user grant-role alice reader',
  'put a:b c',
])('remembers "%s"', (line) => {
  expect(isPrivateLine(line)).toBe(false);
});
