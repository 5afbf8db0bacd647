import { boolFlag, valueFlag } from '../../base/flags/declaration.js';
import { fileErrorText } from '../../base/platform/files/file-error-text.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { BaseCommand } from '../../cli/bases/base-command.js';
import type { ProgramName } from '../../cli/catalog/programs.js';
import { checkedDays, ISSUING_FLAGS, issuingOptions } from '../../cli/cert/issuing-flags.js';
import { badArguments, CommandFailure, ExitCode } from '../../cli/exit.js';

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

/** `cert renew`, which only etcdkit has: gives certificates a new term. */
export default class CertRenew extends BaseCommand<typeof FLAGS> {
  static override summary = 'Replaces certificates before they expire';
  static override description =
    `Signs the certificates in the given files and directories again, with the same names and keys, and replaces each file in one step. Running members, etcd's too, use it from their next connection on. The old file stays beside the new one.
The authority's certificate and key must be among the files, as in the output of "cluster init", or be named with --authority-cert and --authority-key.`;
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
    const isJson = this.requireFormat('simple', 'json') === 'json';
    const { days, authority, peerAuthority } = issuingOptions(input);
    const [withinDays, authorityDays] = (['within-days', 'authority-days'] as const).map((name) =>
      given.has(name) ? checkedDays(name, flags[name]) : undefined,
    );
    const { dayText, readAuthority } = await import('../../cli/cert/authority.js');
    const { findPemFiles, replaceCertificates } = await import('../../cli/cert/pem-files.js');
    const { planRenewal } = await import('../../cli/cert/renewal.js');
    const named = [authority, peerAuthority].filter((files) => files !== undefined);
    for (const files of named) await readAuthority(files);
    const paths = [...positionals, ...named.flatMap((files) => [files.certFile, files.keyFile])];
    const options = { days, withinDays, authorityDays, nowMillis: Date.now() };
    const { renewals, warnings } = planRenewal(await findPemFiles(paths), options);
    for (const warning of warnings) this.terminal.error(`Warning: ${warning}\n`);

    const isDry = flags['dry-run'];
    const results: object[] = [];
    try {
      for (const { file, certificates, notAfterMillis } of renewals) {
        const isDue = certificates !== undefined;
        const oldFile =
          isDue && !isDry
            ? await replaceCertificates(file, certificates).catch((cause: unknown) => {
                const message = fileErrorText('replace', file.name, cause);
                const hint = 'Old and new certificates work together. Run the command again.';
                throw new CommandFailure(ExitCode.Error, message, { cause, hint });
              })
            : undefined;
        const status = isDue ? (isDry ? 'due' : 'renewed') : 'not due';
        const notAfter = new Date(notAfterMillis).toISOString();
        results.push({ file: file.name, status, not_after: notAfter, old_file: oldFile });
        const verb = status === 'due' ? 'would be valid' : 'valid';
        if (!isJson)
          this.log('%s: %s, %s until %s', file.name, status, verb, dayText(notAfterMillis));
      }
    } finally {
      if (isJson) this.terminal.out(`${JSON.stringify({ certificates: results })}\n`);
    }
    if (!isDry && renewals.some(({ hasNewAuthority }) => hasNewAuthority)) {
      this.terminal.error(
        'Members and clients read authorities only when they start: restart them one by one before the old ones expire.\n',
      );
    }
  }
}
