/** The settings in a configuration file, keyed by flag name. */
export type FileSettings = Readonly<Record<string, string | number | boolean | readonly string[]>>;

/**
 * A configuration file, and the settings that differ from the defaults when etcd 3.7.1 reads it
 * (with `embed.ConfigFromFile`).
 */
export type AcceptedFile = readonly [name: string, file: string, changed: FileSettings];
