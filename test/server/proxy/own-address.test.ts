import { expect, it } from 'vitest';
import { refuseOwnAddress } from '../../../src/server/proxy/own-address.js';

const loopback = (port: number) => [{ host: '127.0.0.1', port }];

it('accepts endpoints with another port', async () => {
  await expect(refuseOwnAddress('127.0.0.1:23790', loopback(2379))).resolves.toBeUndefined();
});

it('refuses the address of the gateway itself, even if the gateway listens on all addresses', async () => {
  for (const own of ['127.0.0.1:23790', '0.0.0.0:23790', '[::]:23790']) {
    await expect(refuseOwnAddress(own, loopback(23_790))).rejects.toThrow(
      `should not resolve to the gateway listen addr (${own})`,
    );
  }
});
