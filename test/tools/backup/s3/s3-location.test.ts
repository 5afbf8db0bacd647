import { describe, expect, it } from 'vitest';
import { parseS3Location } from '../../../../src/tools/stores/s3/s3-location.js';
import { isolateFromAws } from '../../../support/aws-isolation.js';

isolateFromAws();

const urlOf = (text: string, environment = {}) => parseS3Location(text, environment).bucketUrl;

describe('parseS3Location', () => {
  it.each([
    ['s3://b-1/p', {}, 'https://b-1.s3.us-east-1.amazonaws.com'],
    ['s3://b-1?region=cn-north-1', {}, 'https://b-1.s3.cn-north-1.amazonaws.com.cn'],
    ['s3://b-1?region=eusc-de-east-1', {}, 'https://b-1.s3.eusc-de-east-1.amazonaws.eu'],
    ['s3://b-1?region=us-iso-east-1', {}, 'https://b-1.s3.us-iso-east-1.c2s.ic.gov'],
    ['s3://b-1', { AWS_USE_FIPS_ENDPOINT: 'true' }, 'https://b-1.s3-fips.us-east-1.amazonaws.com'],
    [
      's3://b-1',
      { AWS_USE_DUALSTACK_ENDPOINT: 'true' },
      'https://b-1.s3.dualstack.us-east-1.amazonaws.com',
    ],
    ['s3://a.b.c', { AWS_REGION: 'eu-west-1' }, 'https://s3.eu-west-1.amazonaws.com/a.b.c'],
    ['s3://b-1?endpoint=minio:9000', {}, 'https://minio:9000/b-1'],
    ['s3://b-1', { AWS_ENDPOINT_URL: 'http://minio:9000/s3/' }, 'http://minio:9000/s3/b-1'],
    ['s3://b-1', { AWS_ENDPOINT_URL: '' }, 'https://b-1.s3.us-east-1.amazonaws.com'],
    ['s3://b-1?endpoint=http://host:1&path-style=false', {}, 'http://b-1.host:1'],
    ['s3://b-1?path-style=true', {}, 'https://s3.us-east-1.amazonaws.com/b-1'],
  ])('finds the bucket of %s with %o', (text, environment, url) => {
    expect(urlOf(text, environment)).toBe(url);
  });

  it('prefers the URL to the environment, and the environment to the profile', () => {
    const profile = { endpoint: 'http://profile', region: 'r', addressingStyle: 'virtual' };
    const at = (text: string, environment = {}) =>
      parseS3Location(text, environment, profile).bucketUrl;
    const variables = { AWS_ENDPOINT_URL: 'http://all', AWS_ENDPOINT_URL_S3: 'http://s3' };
    expect(at('s3://b-1')).toBe('http://b-1.profile');
    expect(at('s3://b-1', variables)).toBe('http://b-1.s3');
    expect(at('s3://b-1?endpoint=http://url&path-style=true', variables)).toBe('http://url/b-1');
    expect(at('s3://b-1', { ...variables, AWS_IGNORE_CONFIGURED_ENDPOINT_URLS: 'true' })).toBe(
      'https://b-1.s3.r.amazonaws.com',
    );
  });

  it('takes the prefix and the encryption from the URL', () => {
    const id = 'arn:aws:kms:eu-west-1:1:key/2';
    const options = `sse-kms-key-id=${encodeURIComponent(id)}`;
    expect(parseS3Location(`s3://bucket//etcd/a%20b/?${options}`, {})).toMatchObject({
      prefix: 'etcd/a b/',
      encryption: {
        ServerSideEncryption: 'aws:kms',
        SSEKMSKeyId: id,
      },
    });
    expect(parseS3Location('s3://bucket/?sse=AES256', {}).prefix).toBe('');
  });

  it.each([
    ['s3://', 'a bucket is given as'],
    ['s3://key:secret@bucket', 'belong in the environment'],
    ['s3://bucket?regoin=x', '"regoin" is not an option'],
    ['s3://bucket?path-style=yes', 'path-style is true or false'],
    ['s3://bucket?path-style=false&endpoint=http://127.0.0.1:1', 'needs a host name'],
    ['s3://bucket?endpoint=ftp://host', 'not an http or https URL'],
    ['s3://bucket?sse=aes', 'sse is AES256'],
    ['s3://bucket?sse=AES256&sse-kms-key-id=1', 'excludes sse=AES256'],
    ['s3://bucket?sse-kms-key-id=', 'sse-kms-key-id is empty'],
    ['s3://bucket?endpoint=', 'the endpoint is empty'],
    ['s3://bucket?region=a/b', '"a/b" is not a region'],
    ['s3://bucket?instance-role=', 'instance-role is true or false'],
    ['s3://bucket?timeout=5', 'timeout is a duration'],
    ['s3://bucket?timeout=0s', 'timeout is a duration'],
    ['s3://bucket/%zz', 'wrong escape sequence'],
    ['s3://bu%20cket', 'cannot be the name of a bucket'],
  ])('refuses %s', (text, message) => {
    expect(() => parseS3Location(text, {})).toThrow(message);
  });
});
