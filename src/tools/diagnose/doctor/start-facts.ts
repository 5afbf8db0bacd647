import type { Account } from '../../../base/platform/files/account-rights.js';
import type { HostAddresses } from '../../../base/platform/network/host-addresses.js';
import type { CertificateFacts } from '../../../protocol/tls/certificate-facts.js';

/** Where something is written. */
export interface Place {
  readonly file: string;
  readonly line: number;
}

/** One setting of a member. */
export interface Setting extends Place {
  /** The name of its flag, without dashes. */
  readonly name: string;
  /** As the file has it: `--data-dir`, `ETCD_DATA_DIR` or `data-dir`. */
  readonly spelling: string;
  /** Undefined if it may be a secret, or is only known when the member starts. */
  readonly value?: string | undefined;
}

export type SettingSyntax = 'flag' | 'variable' | 'key';

/** Why a member's program does not take its settings. */
export type Refusal =
  | {
      readonly kind: 'unknown-flag';
      readonly setting: Setting;
      /** The flag that has taken its place, or that was probably meant. */
      readonly successor?:
        | { readonly name: string; readonly value: string | undefined }
        | undefined;
    }
  /** `setting` is a variable that sets the same as a flag. */
  | { readonly kind: 'shadowed'; readonly setting: Setting }
  | { readonly kind: 'invalid'; readonly setting: Setting | undefined; readonly text: string };

/** A file or directory that a setting names. */
export interface NamedFile {
  /** The name of the setting. */
  readonly setting: string;
  /** The path on this machine, not in a container. */
  readonly path: string;
  /**
   * `unmounted`: no volume of the pod holds it. `denied`: the member's user may not use it, because
   * of `obstacle`. `invalid`: its content is of no use, as `reason` says.
   */
  readonly fault?: 'missing' | 'unmounted' | 'denied' | 'invalid' | undefined;
  readonly obstacle?: string | undefined;
  readonly reason?: string | undefined;
  /** The member's own certificate, or all those of its authorities. */
  readonly certificates?: readonly CertificateFacts[] | undefined;
}

/** A directory of the machine that a container sees. */
export interface Volume {
  readonly mountPath: string;
  /** Undefined if the volume is of another type than `hostPath`. */
  readonly hostPath: string | undefined;
  /** The line of the `hostPath`. */
  readonly line: number;
}

/** How a member is started. Has no secret in it. */
export interface SettingsFacts {
  /** The file that the user has named. */
  readonly file: string;
  readonly form: 'manifest' | 'unit' | 'configuration' | 'variables';
  /** Where a further setting belongs. */
  readonly home: { readonly file: string; readonly syntax: SettingSyntax };
  readonly program: 'etcd' | 'etcdkit';
  /** The release of etcd, such as `3.5.21`, from the image or the log. */
  readonly version?: string | undefined;
  readonly image?: (Place & { readonly name: string }) | undefined;
  /** Undefined if the member runs as root, or its user is unknown. */
  readonly account?: Account | undefined;
  readonly volumes?: readonly Volume[] | undefined;
  /** Copies of the manifest beside it, which the kubelet reads too. */
  readonly copies?: readonly string[];
  /** The settings in force. */
  readonly settings: readonly Setting[];
  /** Variables and keys that etcd does not know, or that a configuration file overrules. */
  readonly ignored: readonly Setting[];
  readonly refusals: readonly Refusal[];
  /** False for a copy of another machine's settings, whose files and ports are not examined. */
  readonly isOfThisMachine: boolean;
  /** Includes the data directory, if its place is known. */
  readonly files: readonly NamedFile[];
  /** The path of the entry in `Facts.directories` that is its data directory. */
  readonly directory?: string | undefined;
  /** The hosts in its URLs. */
  readonly hosts: Readonly<Record<string, HostAddresses>>;
}

/** A line of a log that tells of trouble. */
export interface LogEvent {
  /** A key of `LOG_MESSAGES`, or `fatal` for an unknown line with which the program has ended. */
  readonly kind: string;
  /** The message and its error, without secrets. */
  readonly text: string;
}

/** What the end of a member's log says. */
export interface LogFacts {
  /** The file, or `-`. */
  readonly source: string;
  /** False if no line looks like one of etcd. */
  readonly isOfEtcd: boolean;
  readonly memberId?: string | undefined;
  readonly name?: string | undefined;
  readonly version?: string | undefined;
  /** Of the last run that had trouble, unless the member has served since. The newest is last. */
  readonly events: readonly LogEvent[];
  /** Why the log was not read to its end. */
  readonly omission?: string | undefined;
}
