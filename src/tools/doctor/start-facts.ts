/**
 * The types of the facts about how a member is started: its settings (`--settings`, `--kubeadm`)
 * explain a member that does not start, and
 * therefore cannot be asked. They are part of `Facts`, and contain no secrets.
 */

import type { Account } from '../../base/platform/files/account-rights.js';
import type { HostAddresses } from '../../base/platform/network/host-addresses.js';
import type { ChainFacts } from '../../protocol/tls/certificate-chain.js';
import type { Mount } from '../pods/volumes.js';
import type { Misreading, Place } from '../pods/written.js';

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

/** A reason for which etcd would refuse a member's settings, and exit at its start. */
export type Refusal =
  | {
      readonly kind: 'unknown-flag';
      readonly setting: Setting;
      /** The flag that has taken its place, or that was probably meant. */
      readonly successor?:
        | { readonly name: string; readonly value: string | undefined }
        | undefined;
    }
  /** `setting` is an `ETCD_*` variable for which the command line also has the flag. */
  | { readonly kind: 'shadowed'; readonly setting: Setting }
  | {
      readonly kind: 'invalid';
      readonly setting: Setting | undefined;
      readonly text: string;
      /** What a value in a configuration file should be, such as `a whole number`. */
      readonly expected?: string | undefined;
      /** Whether another setting does its job, so that it only needs to be removed. */
      readonly isRedundant?: boolean | undefined;
    };

/** What runs a member. The names that the evidence does not give are undefined. */
export type Platform =
  | { readonly kind: 'systemd'; readonly unit: string | undefined }
  | {
      readonly kind: 'static-pod';
      readonly container?: string | undefined;
      /** Whether the file is what the API server shows of the pod, and not its manifest. */
      readonly isMirror?: boolean;
    }
  | {
      readonly kind: 'pod';
      readonly name?: string | undefined;
      readonly namespace?: string | undefined;
      readonly container?: string | undefined;
      /** Such as `statefulset/store`. */
      readonly owner?: string | undefined;
    }
  | { readonly kind: 'docker'; readonly program: 'docker' | 'podman'; readonly container: string }
  | {
      readonly kind: 'compose';
      readonly files: readonly string[];
      readonly service: string;
      readonly project?: string | undefined;
    }
  | { readonly kind: 'rancher'; readonly program: 'k3s' | 'rke2' | undefined }
  | { readonly kind: 'talos' };

/** A file or directory that a setting names. */
export interface NamedFile {
  /** The name of the setting. */
  readonly setting: string;
  /** The path on this machine, not in a container. */
  readonly path: string;
  /**
   * Why the member cannot use it:
   * - `missing`: it does not exist
   * - `unmounted`: it is in no volume of the pod, so etcd does not see it in its container
   * - `denied`: the member's user lacks a permission on the path `obstacle`, which is the file
   *   itself or a directory above it
   * - `invalid`: its content is of no use, and `reason` says why
   */
  readonly fault?: 'missing' | 'unmounted' | 'denied' | 'invalid' | undefined;
  readonly obstacle?: string | undefined;
  readonly reason?: string | undefined;
  /** The first certificate of a `cert-file`, or all certificates of a `trusted-ca-file`. */
  readonly certificates?: readonly ChainFacts[] | undefined;
}

/** A mounted file or directory that a container's user cannot use, unless its id is mapped. */
export interface ClosedPath extends Pick<NamedFile, 'setting' | 'path' | 'obstacle'> {
  /** `UID` or `UID:GID`. */
  readonly user: string;
}

/** A directory of the machine that a container sees. */
export interface Volume extends Mount {
  /** The name of its PersistentVolumeClaim. */
  readonly claim?: string | undefined;
  readonly isReadOnly?: boolean | undefined;
  /** The line of the `hostPath`. */
  readonly line: number;
}

/** The settings of one member, and what was found out about the files and hosts that they name. */
export interface SettingsFacts {
  /** The file that the user has named. */
  readonly file: string;
  readonly form: 'manifest' | 'unit' | 'container' | 'configuration' | 'variables';
  readonly platform?: Platform | undefined;
  /** What may add to these settings or change them, and was not understood, such as a script. */
  readonly gaps?: readonly string[];
  /** The checks that were left out, because a value or the release is not known. */
  readonly unchecked?: readonly string[];
  readonly misreadings?: readonly Misreading[] | undefined;
  /** For a container with its own network: the `HOST:PORT` on this machine for each of its ports. */
  readonly publishedPorts?: Readonly<Record<string, string>> | undefined;
  /** The file to which the doctor's advice adds a new setting, and the syntax that it has there. */
  readonly home: { readonly file: string; readonly syntax: SettingSyntax };
  readonly program: 'etcd' | 'etcdkit';
  /** The release of etcd, such as `3.5.21`, from the image or the log. */
  readonly version?: string | undefined;
  readonly image?: (Place & { readonly name: string }) | undefined;
  /** Undefined if the member runs as root, or its user is unknown. */
  readonly account?: Account | undefined;
  /** Undefined if the member's paths are those of the machine. */
  readonly volumes?: readonly Volume[] | undefined;
  /** Backup copies of the manifest in the same directory, which the kubelet reads too. */
  readonly copies?: readonly string[];
  /** The path in the container of a mounted configuration file that nothing tells etcd to read. */
  readonly unusedConfiguration?: string | undefined;
  /** The settings in force. */
  readonly settings: readonly Setting[];
  /** Variables and keys that etcd does not know, or that a configuration file overrules. */
  readonly ignored: readonly Setting[];
  readonly refusals: readonly Refusal[];
  /**
   * Whether the member listens at this machine's addresses. False for a copy of another machine's
   * settings, and for a container with its own network.
   */
  readonly isOfThisMachine: boolean;
  /**
   * The files and directories that the settings name, the data directory among them. Those whose
   * path on this machine is unknown are left out.
   */
  readonly files: readonly NamedFile[];
  readonly closedPaths?: readonly ClosedPath[];
  /** The `path` of this member's data directory in `Facts.directories`. */
  readonly directory?: string | undefined;
  /** The IP addresses of each host name in its URLs, and whether they belong to this machine. */
  readonly hosts: Readonly<Record<string, HostAddresses>>;
}
