import { expect, it } from 'vitest';
import { RegistryKeys } from '../../../src/tools/decoding/registry-keys.js';

const resourceOf = (key: string, learnt: readonly string[] = []): string | undefined => {
  const keys = new RegistryKeys();
  for (const each of learnt) keys.learn(each);
  return keys.resourceOf(key);
};

it.each([
  ['/registry/pods/default/a', 'pods'],
  ['/registry/minions/node-1', 'nodes'],
  ['/registry/services/specs/default/a', 'services'],
  ['/registry/services/endpoints/default/a', 'endpoints'],
  ['/registry/example.com/widgets/default/a', 'widgets.example.com'],
  ['/registry/apiregistration.k8s.io/apiservices/v1.', 'apiservices.apiregistration.k8s.io'],
  ['registry/configmaps/pods/a', 'configmaps'],
  ['/cluster-1/registry/secrets/default/a', 'secrets'],
  ['/registry/health', undefined],
  ['/app/pods/1', undefined],
])('the resource of %s is %s', (key, resource) => {
  expect(resourceOf(key)).toBe(resource);
});

it('a non-default prefix is recognized by its directories', () => {
  const learnt = ['/kubernetes.io/namespaces/default', '/kubernetes.io/pods/default/a'];
  expect(resourceOf('/kubernetes.io/events/default/a', learnt)).toBe('events');
  expect(resourceOf('/kubernetes.io/example.com/widgets/a', learnt)).toBe('widgets.example.com');
  expect(resourceOf('/kubernetes.io/events/default/a', learnt.slice(1))).toBeUndefined();
});
