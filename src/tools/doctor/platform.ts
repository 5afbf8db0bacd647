/**
 * Tells what runs a member, and builds the commands of that platform. A name that no evidence gives
 * is a placeholder in capitals.
 */

import { basename } from 'node:path';
import { volumeAt } from '../pods/volumes.js';
import { commandLine } from './advice.js';
import type { LogFacts } from './log-facts.js';
import { ownPeerUrls, podAt } from './log-state.js';
import { textOf } from './settings.js';
import type { Platform, SettingsFacts, Volume } from './start-facts.js';

/** The name of a member, with whatever shows how it is run. */
export interface ConfiguredMember {
  readonly name: string;
  readonly settings?: SettingsFacts | undefined;
  readonly log?: LogFacts | undefined;
  readonly directory?: { readonly absolutePath?: string | undefined } | undefined;
}

type PlatformOf<Kind> = Extract<Platform, { readonly kind: Kind }>;

/** The units that the installers of k3s and RKE2 create. */
const RANCHER_UNITS = { k3s: 'k3s', rke2: 'rke2-server' };

export function platformOf({ settings, directory, log }: ConfiguredMember): Platform | undefined {
  const paths = [
    settings?.home.file,
    textOf(settings, 'data-dir'),
    textOf(settings, 'peer-cert-file'),
    directory?.absolutePath,
    log?.settings['data-dir'],
    log?.settings['peer-cert-file'],
  ];
  return (
    distributionIn(paths.join('\n')) ??
    settings?.platform ??
    platformOfForm(settings) ??
    (log && platformOfLog(log))
  );
}

/** A server log shows a StatefulSet's pod by its peer URL, and kubeadm's by its paths. */
function platformOfLog(log: LogFacts): Platform | undefined {
  const pod = podAt(ownPeerUrls(log));
  if (pod !== undefined) return { kind: 'pod', ...pod };
  const isKubeadm =
    log.source.includes('kube-system_etcd-') ||
    log.settings['peer-cert-file'] === '/etc/kubernetes/pki/etcd/peer.crt';
  return isKubeadm ? { kind: 'static-pod' } : undefined;
}

/** Recognizes the distributions that generate etcd's settings, by where they keep its files. */
function distributionIn(paths: string): Platform | undefined {
  if (paths.includes('/system/secrets/etcd/')) return { kind: 'talos' };
  if (!/\/server\/(db|tls)\/etcd(\/|$)/m.test(paths)) return undefined;
  if (/rke2[^/\n]*\/server\//.test(paths)) return { kind: 'rancher', program: 'rke2' };
  return { kind: 'rancher', program: /k3s[^/\n]*\/server\//.test(paths) ? 'k3s' : undefined };
}

/** For the facts in recorded bundles, which name no platform. */
function platformOfForm(settings: SettingsFacts | undefined): Platform | undefined {
  if (settings?.form === 'unit') return { kind: 'systemd', unit: basename(settings.file) };
  return settings?.form === 'manifest' ? { kind: 'static-pod' } : undefined;
}

export function unitOf(platform: PlatformOf<'systemd' | 'rancher'>): string {
  if (platform.kind === 'systemd') return platform.unit ?? 'UNIT';
  return platform.program === undefined ? 'UNIT' : RANCHER_UNITS[platform.program];
}

/** Returns the volume that holds a member's data, which outlives its container. */
export function dataVolumeOf(settings: SettingsFacts | undefined): Volume | undefined {
  const path = textOf(settings, 'data-dir');
  return path === undefined ? undefined : volumeAt(settings?.volumes ?? [], path);
}

/** Returns the claim with a member's data, if a StatefulSet has made it for this pod alone. */
export function statefulClaimOf(member: ConfiguredMember): string | undefined {
  const [platform, claim] = [platformOf(member), dataVolumeOf(member.settings)?.claim];
  if (platform?.kind !== 'pod' || !platform.owner?.startsWith('statefulset/')) return undefined;
  return claim?.endsWith(`-${platform.name}`) ? claim : undefined;
}

export function kubectl(
  { namespace = 'NAMESPACE' }: PlatformOf<'pod'>,
  ...words: string[]
): string {
  return commandLine(['kubectl', '-n', namespace, ...words]);
}

/** Returns a command for the member's service. */
export function compose(
  { files, project, service }: PlatformOf<'compose'>,
  ...words: string[]
): string {
  const options = [...files.flatMap((file) => ['-f', file]), ...(project ? ['-p', project] : [])];
  return commandLine(['docker', 'compose', ...options, ...words, service]);
}

/** Returns the command that prints a member's server log. */
export function logCommand(platform: Platform): string {
  switch (platform.kind) {
    case 'static-pod': {
      const list = commandLine([
        'crictl',
        'ps',
        '-a',
        '-q',
        `--name=^${platform.container ?? 'etcd'}$`,
      ]);
      return `crictl logs "$(${list} | head -n 1)" 2>&1`;
    }
    case 'pod': {
      const container = platform.container ? ['-c', platform.container] : [];
      return kubectl(platform, 'logs', platform.name ?? 'POD', ...container);
    }
    case 'docker':
      return `${commandLine([platform.program, 'logs', platform.container])} 2>&1`;
    case 'compose':
      return compose(platform, 'logs', '--no-color');
    case 'talos':
      return 'talosctl -n NODE logs etcd';
    default:
      // RKE2 runs etcd in a static pod, and k3s in its own process.
      return platform.kind === 'rancher' && platform.program === 'rke2'
        ? 'cat /var/log/pods/kube-system_etcd-*/etcd/*.log'
        : commandLine(['journalctl', '-u', unitOf(platform), '-n', '2000']);
  }
}
