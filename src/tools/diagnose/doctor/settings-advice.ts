import { basename } from 'node:path';
import { shellWord } from '../../../base/shell-word.js';
import { placeText, settingOf } from './settings.js';
import type { Setting, SettingSyntax, SettingsFacts } from './start-facts.js';
import type { Step } from './verdict.js';

/** A member, and how it is started if that is known. */
export interface Started {
  readonly name: string;
  readonly settings?: SettingsFacts | undefined;
}

/** A configuration file has the settings of TLS in two sections. */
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
  const scalar = /^[\w/][\w./:=,-]*[\w/]$|^\w$/.test(value) ? value : JSON.stringify(value);
  const [, peer, key] = TLS_SETTING.exec(name) ?? [];
  if (key === undefined) return `${name}: ${scalar}`;
  return `${key}: ${scalar} under ${peer ? 'peer' : 'client'}-transport-security`;
}

/** Returns the step that gives a setting a value, or no step if it has that value. */
export function setSteps({ name: member, settings }: Started, name: string, value: string): Step[] {
  const present = settingOf(settings, name);
  if (present?.value === value) return [];
  const file = present?.file ?? settings?.home.file;
  const syntax = present ? syntaxOf(present) : (settings?.home.syntax ?? 'flag');
  const place = present ? placeText(present) : (file ?? `the settings of ${member}`);
  const text = `In ${place}, ${present || !file ? 'set' : 'add'} ${written(syntax, name, value)}`;
  return [{ text, member, change: { setting: name, value, file, line: present?.line } }];
}

export function removeStep({ name: member }: Started, setting: Setting): Step {
  const { name, spelling, file, line } = setting;
  const text = `In ${placeText(setting)}, remove ${spelling}`;
  return { text, member, change: { setting: name, value: null, file, line } };
}

/** Returns the name of the member's unit of systemd, or undefined if it is not known to have one. */
export function unitOf(settings: SettingsFacts | undefined): string | undefined {
  return settings?.form === 'unit' ? basename(settings.file) : undefined;
}

/**
 * Returns the step that starts a member after its cause is removed.
 * @param action `restart` for a member that runs
 */
export function startStep({ name: member, settings }: Started, action: 'start' | 'restart'): Step {
  const unit = unitOf(settings);
  if (settings?.form === 'manifest') {
    const otherwise =
      action === 'start' ? 'within five minutes' : 'when you move it out of its directory and back';
    const text = `The kubelet then starts ${member} again: at once if the manifest has changed, or else ${otherwise}`;
    return { text, member, action };
  }
  const text = action === 'start' ? `Then start ${member}` : `Then restart ${member}`;
  if (unit === undefined) return { text, member, action };
  const command = `systemctl daemon-reload && systemctl restart ${shellWord(unit)}`;
  return { text, command, member, action };
}

/** Returns the steps that stop a member, and that start it again after the steps between them. */
export function stopAndStart(started: Started): readonly [Step, Step] {
  const { name: member, settings } = started;
  const unit = unitOf(settings);
  if (settings?.form === 'manifest') {
    const away = `Stop ${member}: move ${settings.file} out of its directory, and wait until the kubelet has ended the pod`;
    const back = `Move the manifest back. The kubelet then starts ${member}`;
    return [
      { text: away, member, action: 'stop' },
      { text: back, member, action: 'start' },
    ];
  }
  const command = unit && `systemctl stop ${shellWord(unit)}`;
  return [{ text: `Stop ${member}`, command, member, action: 'stop' }, startStep(started, 'start')];
}
