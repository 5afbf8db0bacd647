import type { ContainerClient } from '@azure/storage-blob';
import type { BucketOptions } from '../bucket/bucket.js';
import { BucketStore } from '../bucket/bucket-store.js';
import { loadOptionalSdk } from '../bucket/optional-sdk.js';
import { Requests } from '../bucket/requests.js';
import { AzureBucket } from './azure-bucket.js';
import { azureClient, explainAzure } from './azure-client.js';
import { type AzureCredentials, azureSource } from './azure-credentials.js';
import { parseAzureLocation } from './azure-location.js';

/**
 * Returns the store in a container. Sends no request, not even for credentials.
 * @param text `az://CONTAINER/PREFIX?OPTION=VALUE&...`
 * @throws StoreLocationError; StoreError if the SDK is missing or no credentials are configured
 */
export async function openAzureStore(text: string, options: BucketOptions): Promise<BucketStore> {
  const location = parseAzureLocation(text, options.environment);
  loadOptionalSdk('@azure/storage-blob');
  const source = await azureSource(location, options);
  const requests = new Requests<AzureCredentials, ContainerClient>(
    {
      location,
      host: location.endpoint.host,
      credentialsNoun: 'credentials',
      findSource: async () => source,
      connect: (credentials, transport) => azureClient(location, credentials, transport),
      explain: (answer, credentials) => explainAzure(location, answer, credentials),
    },
    options,
  );
  return new BucketStore(new AzureBucket(requests, options.random), location, options);
}
