import { expect, it } from 'vitest';
import { parseAzureLocation } from '../../../../src/tools/stores/azure/azure-location.js';

const hostOf = (url: string, AZURE_STORAGE_SERVICE_ENDPOINT: string): string =>
  parseAzureLocation(url, { AZURE_STORAGE_SERVICE_ENDPOINT }).endpoint.host;

it('a variable does not lead to another account than the one in the URL', () => {
  const two = 'two.blob.core.example.invalid';
  expect(() => hostOf('az://box?account=one', `https://${two}`)).toThrow(
    'AZURE_STORAGE_SERVICE_ENDPOINT is for the account two, not for one',
  );
  expect(hostOf('az://box?account=two', two)).toBe(two);
  expect(hostOf('az://box', two)).toBe(two);
  expect(hostOf('az://box?account=one&endpoint=own.invalid', two)).toBe('own.invalid');
  expect(hostOf('az://box?account=one', 'gateway.invalid')).toBe('gateway.invalid');
});
