import { type FlagValues, valueFlag } from '../../base/flags/declaration.js';
import type { AuthorityFiles, IssuingOptions } from '../../tools/cluster/certificates/authority.js';
import type { ParsedArguments } from '../args/flag-set.js';
import { badArguments } from '../exit.js';

/** The longest period of validity of a certificate: a hundred years. */
const MAX_DAYS = 36_500;

/** The flags of the commands that issue certificates. */
export const ISSUING_FLAGS = {
  days: valueFlag('int', '365', 'days for which the certificates are valid'),
  'authority-cert': valueFlag('string', '', 'certificate of an existing CA to sign with'),
  'authority-key': valueFlag('string', '', 'private key of --authority-cert'),
  'peer-authority-cert': valueFlag(
    'string',
    '',
    'certificate of an existing CA to sign only the peer certificates with',
  ),
  'peer-authority-key': valueFlag('string', '', 'private key of --peer-authority-cert'),
};

/** @throws CommandFailure */
export function issuingOptions(input: ParsedArguments<typeof ISSUING_FLAGS>): IssuingOptions {
  const { flags, given } = input;
  // Every command accepts `--cacert`, `--cert` and `--key` for its TLS connections. A command that
  // issues certificates makes no connection, so the user has probably meant these flags to name the
  // certificate authority. Ignoring them would be a surprise.
  const mistaken = ['cacert', 'cert', 'key'].find((name) => given.has(name));
  if (mistaken !== undefined) {
    throw badArguments(`--${mistaken} is for connections, and this command makes none`, {
      hint: 'Name an existing authority with --authority-cert and --authority-key.',
    });
  }
  return {
    days: checkedDays('days', flags.days),
    authority: authorityFiles(flags, 'authority'),
    peerAuthority: authorityFiles(flags, 'peer-authority'),
  };
}

/** @throws CommandFailure */
export function checkedDays(flag: string, days: number): number {
  if (days < 1 || days > MAX_DAYS) throw badArguments(`--${flag} must be from 1 to ${MAX_DAYS}`);
  return days;
}

function authorityFiles(
  flags: FlagValues<typeof ISSUING_FLAGS>,
  name: 'authority' | 'peer-authority',
): AuthorityFiles | undefined {
  const [certFile, keyFile] = [flags[`${name}-cert`], flags[`${name}-key`]];
  if (certFile === '' && keyFile === '') return undefined;
  if (certFile !== '' && keyFile !== '') return { certFile, keyFile };
  throw badArguments(`--${name}-cert and --${name}-key must be given together`);
}
