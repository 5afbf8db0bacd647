/**
 * Looks up values in a member's settings, once `collect/settings/` has read them. Settings are
 * named like etcd's flags without the dashes (`data-dir`), however the file spells them.
 */

import type { NamedFile, Setting, SettingsFacts } from './start-facts.js';

type WithSettings = Pick<SettingsFacts, 'settings'>;

/** The settings with the URLs at which a member listens. */
export const LISTEN_SETTINGS = [
  'listen-peer-urls',
  'listen-client-urls',
  'listen-client-http-urls',
  'listen-metrics-urls',
] as const;

export const DEFAULT_LISTEN_URLS = {
  peer: 'http://localhost:2380',
  client: 'http://localhost:2379',
};

/** Returns a setting by its name. If it is given twice, the last one counts, as in etcd. */
export function settingOf(from: WithSettings | undefined, name: string): Setting | undefined {
  return from?.settings.findLast((setting) => setting.name === name);
}

export function textOf(from: WithSettings | undefined, name: string): string | undefined {
  return settingOf(from, name)?.value;
}

export function isOn(from: WithSettings | undefined, name: string): boolean {
  return /^(1|t|true|yes|on)$/i.test(textOf(from, name) ?? '');
}

/** Returns the items of a setting whose value is a list with commas, such as a list of URLs. */
export function urlsOf(from: WithSettings | undefined, name: string): readonly string[] {
  return (textOf(from, name) ?? '').split(',').flatMap((url) => url.trim() || []);
}

/**
 * Returns the URLs at which a member listens. Returns undefined if the setting has a variable whose
 * value is known only when the member starts.
 */
export function listenedUrls(
  settings: SettingsFacts,
  side: 'peer' | 'client',
): readonly string[] | undefined {
  const setting = settingOf(settings, `listen-${side}-urls`);
  if (setting === undefined) return settings.gaps?.length ? undefined : [DEFAULT_LISTEN_URLS[side]];
  return setting.value === undefined ? undefined : urlsOf(settings, setting.name);
}

/** Returns the entries of `--initial-cluster`. A member with several URLs has several. */
export function initialCluster(
  from: WithSettings | undefined,
): readonly { readonly name: string; readonly url: string }[] {
  return urlsOf(from, 'initial-cluster').map((entry) => {
    const [name = '', ...url] = entry.split('=');
    return { name, url: url.join('=') };
  });
}

/**
 * Returns what was found out about the file or directory that a setting such as `cert-file` names.
 */
export function fileOf(from: SettingsFacts | undefined, setting: string): NamedFile | undefined {
  return from?.files.find((file) => file.setting === setting);
}

export function placeText({ file, line }: Pick<Setting, 'file' | 'line'>): string {
  return `${file}, line ${line}`;
}

/** Returns a setting with its place, as evidence. */
export function settingText(setting: Setting): string {
  const { spelling, value } = setting;
  return `${placeText(setting)}: ${spelling}${value === undefined ? '' : `=${value}`}`;
}
