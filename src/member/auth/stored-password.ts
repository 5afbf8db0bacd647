import { etcdError } from '../../protocol/proto/errors.js';

const STANDARD_BASE64 = /^(?:[A-Za-z\d+/]{4})*(?:[A-Za-z\d+/]{2}==|[A-Za-z\d+/]{3}=)?$/;

/**
 * Returns the password hash for a user's row. Usually the member that received the request has
 * hashed the password. Log entries from etcd 3.4 hold the plain-text password, which is hashed
 * here.
 * @throws EtcdError NoPasswordUser if the hash is not base64, as in etcd
 */
export function storedPassword(
  { name, password, hashedPassword }: { name: string; password: string; hashedPassword: string },
  hashPlainPassword: (username: string, password: string) => string,
): Buffer {
  if (password !== '' && hashedPassword === '') {
    return Buffer.from(hashPlainPassword(name, password));
  }
  // Go's decoder ignores line breaks.
  const text = hashedPassword.replaceAll(/[\r\n]/g, '');
  if (!STANDARD_BASE64.test(text)) throw etcdError('NoPasswordUser');
  return Buffer.from(text, 'base64');
}
