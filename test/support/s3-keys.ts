/** The access key of a client that may write. Tests with a mock use it without the server. */
export const S3_KEYS = { AWS_ACCESS_KEY_ID: 'writer', AWS_SECRET_ACCESS_KEY: 'writer-secret' };
