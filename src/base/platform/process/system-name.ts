/** The name of the operating system, for versions and logs. */
export const SYSTEM_NAME: string = process.platform;
