import type { BucketKind } from '../bucket/bucket-kind.js';

export const AZURE_KIND: BucketKind = {
  scheme: 'az',
  noun: 'container',
  names: /^[a-z0-9][a-z0-9-]{1,61}[a-z0-9]$/,
  options: ['account'],
};
