import { Client } from '../../../src/client/client.js';
import { startEtcd, type TestEtcd } from '../../../src/testing.js';
import { jsonObject } from '../../support/kubernetes-objects.js';

export const MARKUP = '<img src=x onerror="document.title=`pwned`">';
export const MARKUP_KEY = `/app/${MARKUP}`;
export const PASSWORDS = ['first-password-1234', 'second-password-5678'] as const;
export const SECRET = '/registry/secrets/shop/db';
export const DEPLOYMENT = '/registry/deployments/shop/web';

export interface Scene {
  readonly etcd: TestEtcd;
  readonly client: Client;
  /** The revisions that changed the image, and that deleted `/app/gone`. */
  readonly rollout: number;
  readonly deletion: number;
  stop(): Promise<void>;
}

/** Starts a member on which a few things have happened. */
export async function startScene(): Promise<Scene> {
  const etcd = await startEtcd({ storage: 'disk' });
  const client = new Client({ endpoints: [etcd.endpoint] });
  const object = (key: string, apiVersion: string, kind: string, members: object) => {
    const [namespace, name] = key.split('/').slice(-2);
    return client.put(
      key,
      jsonObject(apiVersion, kind, { metadata: { name, namespace }, ...members }),
    );
  };
  const deploy = (image: string) =>
    object(DEPLOYMENT, 'apps/v1', 'Deployment', {
      spec: { template: { spec: { containers: [{ name: 'web', image }] } } },
    });
  await client.put('/app/gone', 'the last value');
  await deploy('web:1');
  for (const password of PASSWORDS) {
    await object(SECRET, 'v1', 'Secret', { data: { password: btoa(password) } });
    const spec = { holderIdentity: 'a', renewTime: new Date().toISOString() };
    await object('/registry/leases/kube-node-lease/a', 'coordination.k8s.io/v1', 'Lease', { spec });
    await client.put(MARKUP_KEY, `</pre><script>document.title="pwned"</script>${password.length}`);
  }
  await client.put(Buffer.from('/app/\xff\n\x1b[2J', 'latin1'), Buffer.of(0, 1, 2));
  const rollout = (await deploy('web:2')).header?.revision ?? 0;
  await client.delete('/app/gone');
  return {
    etcd,
    client,
    rollout,
    deletion: rollout + 1,
    async stop() {
      client.close();
      await etcd.stop();
    },
  };
}
