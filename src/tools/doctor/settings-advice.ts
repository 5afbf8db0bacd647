/**
 * Builds the steps that tell the user to edit a member's settings, and to stop or start the member.
 * Each step is worded for the member's platform.
 */

import { shellWord } from '../../base/shell-word.js';
import { commandLine } from './advice.js';
import {
  type ConfiguredMember,
  compose,
  dataVolumeOf,
  kubectl,
  platformOf,
  statefulClaimOf,
  unitOf,
} from './platform.js';
import { placeText, settingOf } from './settings.js';
import type { Setting, SettingSyntax } from './start-facts.js';
import type { Step } from './verdict.js';

/** k3s, RKE2 and Talos derive these from the node and its cluster at each start. */
const DERIVED_SETTING =
  /^(name|data-dir|initial-.*|(listen|advertise)-(client|peer)-urls|.*-file)$/;

/**
 * The flags for TLS. A configuration file has these not at the top level, but in the sections
 * `client-transport-security` and `peer-transport-security`, without the prefix `peer-`.
 */
const TLS_SETTING =
  /^(peer-)?((?:client-)?(?:cert|key)-file|trusted-ca-file|client-cert-auth|auto-tls)$/;

function syntaxOf({ spelling }: Setting): SettingSyntax {
  if (spelling.startsWith('-')) return 'flag';
  return spelling.startsWith('ETCD_') ? 'variable' : 'key';
}

/** Returns a setting as it is written in a file. */
function written(syntax: SettingSyntax, name: string, value: string): string {
  if (syntax === 'flag') return `--${name}=${value}`;
  if (syntax === 'variable') {
    return `ETCD_${name.toUpperCase().replaceAll('-', '_')}=${shellWord(value)}`;
  }
  // YAML takes a name such as `1` or `n` for a number or a boolean, which etcd refuses.
  const isPlain = name !== 'name' && /^[\w/][\w./:=,-]*[\w/]$|^\w$/.test(value);
  const scalar = isPlain ? value : JSON.stringify(value);
  if (name === 'client-crl-file') return `CRLFile: ${scalar} under ClientTLSInfo`;
  if (name === 'peer-crl-file') return `CRLFile: ${scalar} under PeerTLSInfo`;
  const [, peer, key] = TLS_SETTING.exec(name) ?? [];
  if (key === undefined) return `${name}: ${scalar}`;
  return `${key}: ${scalar} under ${peer ? 'peer' : 'client'}-transport-security`;
}

/**
 * Says where a member's settings are really kept, if the doctor has read only what a platform has
 * made of them. A change to that file would have no effect.
 */
export function originOf(member: ConfiguredMember): string | undefined {
  const platform = platformOf(member);
  switch (platform?.kind) {
    case 'rancher':
      return `"etcd-arg" in ${platform.program ? `/etc/rancher/${platform.program}/config.yaml` : 'the configuration of k3s or RKE2'}`;
    case 'talos':
      return 'cluster.etcd.extraArgs of its machine configuration';
    case 'pod':
      return `the spec of ${platform.owner ?? 'its pod'}, or the chart or operator that makes it`;
    case 'docker':
      return `the \`${platform.program} run\` command of ${platform.container}`;
    case 'static-pod':
      return platform.isMirror ? 'the manifest on its node' : undefined;
    case 'compose':
      if (platform.files.includes(member.settings?.file ?? '')) return undefined;
      return `the service ${platform.service} of ${platform.files[0] ?? 'its Compose file'}`;
    default:
      return undefined;
  }
}

/** Returns where to edit a setting that was read at `place`, or where to add a new one. */
export function editPlace(
  member: ConfiguredMember,
  place?: Pick<Setting, 'file' | 'line'>,
): string {
  const read = place ? placeText(place) : member.settings?.home.file;
  return originOf(member) ?? read ?? `the settings of ${member.name}`;
}

/** Returns the step that gives a setting a value, or no step if it has that value. */
export function setSteps(configured: ConfiguredMember, name: string, value: string): Step[] {
  const { name: member, settings } = configured;
  const present = settingOf(settings, name);
  if (present?.value === value) return [];
  const kind = platformOf(configured)?.kind;
  const isGenerated = kind === 'rancher' || kind === 'talos';
  if (isGenerated && DERIVED_SETTING.test(name)) {
    const text = `${member} needs ${name}=${value}. Its distribution generates that setting, so correct the node's own name, address or files`;
    return [{ text, member }];
  }
  const syntax = present ? syntaxOf(present) : (settings?.home.syntax ?? 'flag');
  const extraArgument = kind === 'talos' ? `${name}: ${JSON.stringify(value)}` : `${name}=${value}`;
  const assignment = isGenerated ? extraArgument : written(syntax, name, value);
  const text = `In ${editPlace(configured, present)}, ${present || !settings ? 'set' : 'add'} ${assignment}`;
  const place = { file: present?.file ?? settings?.home.file, line: present?.line };
  return [
    { text, member, change: { setting: name, value, ...(originOf(configured) ? {} : place) } },
  ];
}

/** Returns the step that deletes a setting from the file that has it. */
export function removeStep(configured: ConfiguredMember, setting: Setting): Step {
  const { name, spelling, file, line } = setting;
  const text = `In ${editPlace(configured, setting)}, remove ${spelling}`;
  const place = originOf(configured) ? {} : { file, line };
  return { text, member: configured.name, change: { setting: name, value: null, ...place } };
}

type Instruction = Pick<Step, 'text' | 'command'>;

/**
 * Returns the last step of most advice: start the member, now that the fault is corrected.
 * @param action `restart` for a member that is still running
 */
export function startStep(configured: ConfiguredMember, action: 'start' | 'restart'): Step {
  return { ...howToStart(configured, action), member: configured.name, action };
}

function howToStart(member: ConfiguredMember, action: 'start' | 'restart'): Instruction {
  const { name, settings } = member;
  const platform = platformOf(member);
  const text = `Then ${action} ${name}`;
  const hasVolume = dataVolumeOf(settings) !== undefined;
  const recreate = `${text}. Changed settings need a new container instead${hasVolume ? ', with the same volumes' : ', which loses any data that is not in a volume'}`;
  switch (platform?.kind) {
    case 'static-pod': {
      const otherwise =
        action === 'start'
          ? 'within five minutes'
          : 'when you move it out of its directory and back';
      return {
        text: `The kubelet then starts ${name} again: at once if the manifest has changed, or else ${otherwise}`,
      };
    }
    case 'systemd':
    case 'rancher':
      return {
        text,
        command: `systemctl daemon-reload && systemctl restart ${shellWord(unitOf(platform))}`,
      };
    case 'pod':
      // Deleting another pod may delete its data, and nothing may bring it back.
      return statefulClaimOf(member) === undefined
        ? {
            text: `${text}. Changed settings need a new pod, which loses any data that is not on a persistent volume`,
          }
        : {
            text: `${text} in a new pod, on the same volume`,
            command: kubectl(platform, 'delete', 'pod', platform.name ?? 'POD'),
          };
    case 'docker':
      return {
        text: recreate,
        command: commandLine([platform.program, action, platform.container]),
      };
    case 'compose':
      return hasVolume
        ? {
            text: `${text}, with any variables and project name that you usually give to Compose`,
            command: compose(platform, 'up', '-d', '--no-deps', '--force-recreate'),
          }
        : { text: recreate, command: compose(platform, action) };
    case 'talos':
      return { text: `Then reboot the node of ${name}`, command: 'talosctl -n NODE reboot' };
    default:
      return { text };
  }
}

/** Returns the steps that stop a member, and that start it again after the steps between them. */
export function stopAndStart(configured: ConfiguredMember): readonly [Step, Step] {
  const { name: member } = configured;
  const stop: Step = { ...howToStop(configured), member, action: 'stop' };
  const start = startStep(configured, 'start');
  if (platformOf(configured)?.kind !== 'static-pod') return [stop, start];
  return [stop, { ...start, text: `Move the manifest back. The kubelet then starts ${member}` }];
}

function howToStop(member: ConfiguredMember): Instruction {
  const platform = platformOf(member);
  const text = `Stop ${member.name}`;
  switch (platform?.kind) {
    case 'static-pod': {
      const manifest = originOf(member) ?? member.settings?.file ?? 'its manifest';
      return {
        text: `${text}: move ${manifest} out of its directory, and wait until the kubelet has stopped the pod`,
      };
    }
    case 'systemd':
    case 'rancher':
      // The pods of RKE2, with etcd, go on when its unit stops.
      return platform.kind === 'rancher' && platform.program === 'rke2'
        ? { text: `${text}, and with it all pods of its node`, command: 'rke2-killall.sh' }
        : { text, command: commandLine(['systemctl', 'stop', unitOf(platform)]) };
    case 'docker':
      return { text, command: commandLine([platform.program, 'stop', platform.container]) };
    case 'compose':
      return { text, command: compose(platform, 'stop') };
    default:
      return { text };
  }
}
