import { boolFlag, valueFlag } from '../../base/flags/declaration.js';
import { requireNoShortfall, type Shortfall } from '../../base/shortfall.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { BaseCommand } from '../../cli/bases/base-command.js';
import type { ProgramName } from '../../cli/catalog/programs.js';
import { checkedDays, ISSUING_FLAGS, issuingOptions } from '../../cli/cluster/issuing-flags.js';
import { badArguments } from '../../cli/exit.js';
import { dayText } from '../../tools/cluster/certificates/authority.js';
import { renewCertificates } from '../../tools/cluster/certificates/renewal.js';

const FLAGS = {
  ...ISSUING_FLAGS,
  'within-days': valueFlag(
    'int',
    '0',
    'renew only certificates that expire within this many days (default: all)',
  ),
  'authority-days': valueFlag(
    'int',
    '0',
    'renew the authorities too, for this many days; members then need a restart',
  ),
  'dry-run': boolFlag('show what would be renewed, and change nothing'),
};

/** `cert renew`, which only etcdkit has: extends the validity of certificates. */
export default class CertRenew extends BaseCommand<typeof FLAGS> {
  static override summary = 'Renews TLS certificates';
  static override description =
    `Signs the certificates in the given files and directories again, with the same names and keys, and replaces each file atomically. Running members, etcd's too, use it from their next connection on. The old file stays beside the new one.
The CA certificate and key must be among the files, as in the output of "cluster init", or be named with --authority-cert and --authority-key.
A key whose certificate is revoked gets no new one, and the exit code is then 7. Revocation lists (*.crl) count if they are among the files or beside one of them.`;
  static override knownAs = ['cert rotate'];
  static override formats = ['simple', 'json'] as const;
  static override usage = 'cert renew <file or directory>...';
  static override examples = [
    '<%= config.bin %> cert renew my-cluster',
    '<%= config.bin %> cert renew /etc/kubernetes/pki/etcd --within-days 30',
    '<%= config.bin %> cert renew server.crt --authority-cert ca.crt --authority-key ca.key',
  ];
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { flags, given, positionals } = input;
    if (positionals.length === 0) {
      throw badArguments('cert renew needs the files of certificates, or their directory');
    }
    const isJson = this.requireFormat() === 'json';
    const issuing = issuingOptions(input);
    const [withinDays, authorityDays] = (['within-days', 'authority-days'] as const).map((name) =>
      given.has(name) ? checkedDays(name, flags[name]) : undefined,
    );
    const files = await renewCertificates({
      ...issuing,
      paths: positionals,
      withinDays,
      authorityDays,
      nowMillis: Date.now(),
      isDryRun: flags['dry-run'],
      onWarning: (warning) => this.terminal.error(`Warning: ${warning}\n`),
    });
    const results: object[] = [];
    const shortfalls: Shortfall[] = [];
    let needsRestart = false;
    try {
      for await (const {
        name,
        status,
        notAfterMillis,
        oldFile,
        hasNewAuthority,
        shortfall,
      } of files) {
        if (shortfall !== undefined) shortfalls.push(shortfall);
        needsRestart ||= status === 'renewed' && hasNewAuthority;
        const notAfter = new Date(notAfterMillis).toISOString();
        results.push({ file: name, status, not_after: notAfter, old_file: oldFile });
        const verb = status === 'due' ? 'would be valid' : 'valid';
        const term =
          status === 'revoked' ? 'not renewed' : `${verb} until ${dayText(notAfterMillis)}`;
        if (!isJson) this.log('%s: %s, %s', name, status, term);
      }
    } finally {
      if (isJson) this.terminal.out(`${JSON.stringify({ certificates: results })}\n`);
    }
    if (needsRestart) {
      this.terminal.error(
        'Members and clients read authorities only when they start: restart them one by one before the old ones expire.\n',
      );
    }
    requireNoShortfall(shortfalls, 'revoked certificates are left out');
  }
}
