/**
 * The parts of Amazon's SDK that etcdkit uses. The build makes one file of them, which `aws-sdk.ts`
 * loads.
 */
export { S3 } from '@aws-sdk/client-s3';
export {
  fromHttp,
  fromIni,
  fromInstanceMetadata,
  fromTokenFile,
  fromWebToken,
} from '@aws-sdk/credential-providers';
export {
  externalDataInterceptor,
  loadSharedConfigFiles,
  parseKnownFiles,
} from '@smithy/core/config';
