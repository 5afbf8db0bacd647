import { join } from 'node:path';
import {
  hasGoServer,
  preparedServer,
  type ServerProcess,
  startServerProcess,
} from './prepared-server.js';

/** An option of Node.js that keeps a process from reaching other hosts. */
export const LOOPBACK_ONLY = `--require=${join(import.meta.dirname, 'loopback-only.cjs')}`;

export const AZURE_ACCOUNT = 'etcdkit';
export const AZURE_KEY = btoa('the key of the account');

export const hasGcsServer = hasGoServer('gcs-server');

/** Starts a server like Google Cloud Storage, with the bucket `backups`. It checks no credentials. */
export async function startGcsServer(): Promise<ServerProcess> {
  return startServerProcess(await preparedServer('gcs-server'));
}

/** Starts Azure's emulator, with the container `backups` in {@link AZURE_ACCOUNT}. */
export async function startAzurite(): Promise<ServerProcess> {
  const program = join(
    await preparedServer('azurite'),
    'node_modules/azurite/dist/src/blob/main.js',
  );
  const address = ['--blobHost', '127.0.0.1', '--blobPort', '0'];
  const flags = [
    '--disableTelemetry',
    '--inMemoryPersistence',
    '--skipApiVersionCheck',
    '--silent',
  ];
  const server = await startServerProcess(
    process.execPath,
    [LOOPBACK_ONLY, program, ...address, ...flags],
    { AZURITE_ACCOUNTS: `${AZURE_ACCOUNT}:${AZURE_KEY}` },
  );
  // Every test run loads this file, and few need the SDK.
  const { BlobServiceClient, StorageSharedKeyCredential } = await import('@azure/storage-blob');
  const key = new StorageSharedKeyCredential(AZURE_ACCOUNT, AZURE_KEY);
  await new BlobServiceClient(`${server.endpoint}/${AZURE_ACCOUNT}`, key).createContainer(
    'backups',
  );
  return server;
}
