import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { fieldName } from '../../../src/tools/nodes/needs/named-files.js';
import { GoStructs } from '../../support/go-structs.js';

/* Asks the real programs for their settings. A number, a duration or a boolean is no path, and is left out. */

const KUBERNETES_FLAG = /^ +(?:-\w, )?--([\w.-]+)(?: (\S+))?/gm;
const NUMBER_TYPE = /^(u?int\d*|float\d*|duration)$/;
/** etcd's help has no types, but defaults. */
const ETCD_FLAG = /^ {2}--([\w.-]+)(?: '?([^'\n]*))?/gm;
const NUMBER_OR_BOOLEAN = /^(true|false|\d[\d.hms]*)$/;
/** Clients build requests with the types of `Apply`, and no flag reads those of `ControllerManager`. */
const CONFIGURATION =
  /^v\d\w*\.\w*(?<!Apply|ControllerManager)(Configuration|Config|Policy|Args|Admission)$/;
const AUDIT_POLICY = 'v1.Policy';

async function helpOf(program: string): Promise<string> {
  const { stdout, stderr } = await promisify(execFile)(program, ['--help']);
  return stdout + stderr;
}

/** The keys of a map are the user's, so the map stands for its values. */
function settingOf(path: readonly string[]): string {
  return path.filter((key) => key !== '*').reduce(fieldName, '');
}

export async function kubernetesSettings(program: string): Promise<string[]> {
  const flags = [...(await helpOf(program)).matchAll(KUBERNETES_FLAG)].flatMap(
    ([, name = '', type]) => (type === undefined || NUMBER_TYPE.test(type) ? [] : name),
  );
  const fields = new GoStructs(program).textFields(CONFIGURATION).flatMap(([struct, paths]) => {
    const has = (field: string): boolean => paths.some(([first]) => first === field);
    // The objects of the API have metadata, and are no files.
    const isFile = has('kind') && (!has('metadata') || struct === AUDIT_POLICY);
    return isFile ? paths.filter(([first]) => first !== 'metadata') : [];
  });
  return [...new Set([...flags, ...fields.map(settingOf)])];
}

export async function etcdSettings(program: string): Promise<string[]> {
  const flags = [...(await helpOf(program)).matchAll(ETCD_FLAG)].flatMap(
    ([, name = '', value = '']) => (NUMBER_OR_BOOLEAN.test(value) ? [] : name),
  );
  const fields = new GoStructs(program)
    .textFields(/^embed\.configYAML$/)
    .flatMap(([, paths]) => paths)
    // Fields without a name for JSON have what etcd computes from the others.
    .filter(([first = '']) => /^[a-z]/.test(first));
  if (fields.length === 0) throw new Error(`${program} has no fields of a configuration`);
  return [...new Set([...flags, ...fields.map(settingOf)])];
}
