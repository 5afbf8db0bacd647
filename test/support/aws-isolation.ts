import { Socket } from 'node:net';
import { afterEach, beforeEach, expect, vi } from 'vitest';
import { makeTempDir, type TempDir } from './temp-dir.js';

const LOOPBACK = /^(127\.\d+\.\d+\.\d+|::1|localhost)$/;
const CLOUD_VARIABLE =
  /^(AWS|AZURE|MSAL|MSI|IDENTITY|IMDS|GOOGLE|GCE|CLOUDSDK|STORAGE_EMULATOR)_|^APPDATA$|_proxy$/i;

/**
 * Runs each test of the file with an empty home directory and without the cloud and proxy variables
 * of this machine. A connection to any host but this one fails before its name is looked up, and
 * fails the test.
 */
export function isolateFromAws(variables: Readonly<Record<string, string>> = {}): void {
  let home: TempDir;
  let strays: string[];
  const { connect } = Socket.prototype;

  beforeEach(async () => {
    home = await makeTempDir();
    for (const name of Object.keys(process.env)) {
      if (CLOUD_VARIABLE.test(name)) vi.stubEnv(name, undefined);
    }
    setVariables({ HOME: home.path, ...variables });
    strays = [];
    Socket.prototype.connect = function (this: Socket, ...args: unknown[]) {
      const host = hostOf(args.flat());
      if (LOOPBACK.test(host)) return Reflect.apply(connect, this, args);
      strays.push(host);
      process.nextTick(() => this.destroy(new Error(`a test tried to reach ${host}`)));
      return this;
    };
  });

  afterEach(async () => {
    Socket.prototype.connect = connect;
    vi.unstubAllEnvs();
    await home.remove();
    expect(strays).toEqual([]);
  });
}

/** Sets variables until the test ends. Needs {@link isolateFromAws}. */
export function setVariables(variables: Readonly<Record<string, string>>): void {
  for (const [name, value] of Object.entries(variables)) vi.stubEnv(name, value);
}

function hostOf([first, second]: readonly unknown[]): string {
  if (typeof first === 'object') return (first as { host?: string }).host ?? 'localhost';
  return typeof second === 'string' ? second : 'localhost';
}
