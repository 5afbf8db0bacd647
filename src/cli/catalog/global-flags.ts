/** The global flags of each program: the flags that all of its commands accept. */

import { boolFlag, type FlagValues, secretFlag, valueFlag } from '../../base/flags/declaration.js';
import { ETCD_FORMATS, OUTPUT_FORMATS } from '../output/output-format.js';

/** Declares the flag for the output format. */
function formatFlag(formats: readonly string[]) {
  const text = `how to print the result (${formats.join(', ')})`;
  return valueFlag('string', 'simple', text, { short: 'w', values: formats });
}

/** Flags that every client command accepts, before or after the command word. */
export const GLOBAL_FLAGS = {
  endpoints: valueFlag('strings', '127.0.0.1:2379', 'addresses of the members to connect to'),
  debug: boolFlag("write the client's debug messages to stderr"),
  'write-out': formatFlag(OUTPUT_FORMATS),
  hex: boolFlag('show keys and values in hexadecimal'),
  'dial-timeout': valueFlag('duration', '2s', 'how long to wait for a connection'),
  'command-timeout': valueFlag(
    'duration',
    '5s',
    'how long a short command may take, not counting the time to connect',
  ),
  'keepalive-time': valueFlag(
    'duration',
    '2s',
    'how long a connection may be silent before the client pings the server',
  ),
  'keepalive-timeout': valueFlag(
    'duration',
    '6s',
    'how long to wait for the answer to a ping before the connection is closed',
  ),
  'max-request-bytes': valueFlag(
    'int',
    '0',
    'largest request that the client sends, in bytes; 0 means 2 MiB',
  ),
  'max-recv-bytes': valueFlag(
    'int',
    '0',
    'largest response that the client accepts, in bytes; 0 means 2 GiB',
  ),
  'insecure-transport': boolFlag(
    'connect without TLS unless an endpoint or a certificate flag asks for it',
    {
      defaultOn: true,
    },
  ),
  'insecure-discovery': boolFlag('also use endpoints without TLS that --discovery-srv finds', {
    defaultOn: true,
  }),
  'insecure-skip-tls-verify': boolFlag(
    'skip verification of the server certificate (insecure, only for tests)',
  ),
  cert: valueFlag('string', '', 'file with the certificate that the client presents to the server'),
  key: valueFlag('string', '', 'file with the private key for --cert'),
  cacert: valueFlag('string', '', "file with the CAs that may sign the server's certificate"),
  'auth-jwt-token': secretFlag(
    'all',
    'authenticate with this JSON Web Token instead of --user and --password',
  ),
  user: secretFlag(
    'login',
    'authenticate as NAME or NAME:PASSWORD; prompts for the password if none is given',
  ),
  password: secretFlag('all', 'password for --user, whose whole value is then the name'),
  'discovery-srv': valueFlag(
    'string',
    '',
    'find the endpoints in the SRV records of this DNS domain',
    { short: 'd' },
  ),
  'discovery-srv-name': valueFlag('string', '', 'suffix of the service name in SRV records'),
  kubeadm: boolFlag(
    'take endpoints and certificates from the static pods in /etc/kubernetes/manifests',
  ),
  'static-pod': valueFlag(
    'string',
    '',
    'like --kubeadm, with this manifest of etcd or kube-apiserver, or this directory, such as /var/lib/rancher/k3s',
    { mayBeEmpty: false, ifRepeated: 'refuse' },
  ),
};

/** The global flags that choose a context. */
export const CONTEXT_FLAGS = {
  context: valueFlag('string', '', 'take endpoints, certificates and user from this context', {
    ifRepeated: 'refuse',
  }),
  'contexts-file': valueFlag(
    'string',
    '',
    'file with the contexts (default: etcdkit/contexts.yaml in ~/.config)',
    { ifRepeated: 'refuse' },
  ),
};

/**
 * The global flags that only etcdkit has. Unlike the other global flags, they have no ETCDCTL_*
 * variable, so that a script cannot get a context from its environment by accident.
 */
export const OWN_GLOBAL_FLAGS = {
  ...CONTEXT_FLAGS,
  quiet: boolFlag('show no progress; results, warnings and errors are still printed'),
};

/** The alternative ways to say where a cluster is. Each context needs one of them. */
export const ADDRESS_FLAGS = ['endpoints', 'discovery-srv', 'kubeadm', 'static-pod'] as const;

/** The flags with which a client proves who it is: to the cluster's users, and in TLS. */
export const USER_FLAGS = ['user', 'password', 'auth-jwt-token'] as const;
export const CERTIFICATE_FLAGS = ['cert', 'key'] as const;

/** Global flags that say which cluster a command talks to, and that a suggested line repeats. */
export const CONNECTION_FLAGS = [
  'endpoints',
  'cacert',
  'cert',
  'key',
  'insecure-transport',
  'insecure-skip-tls-verify',
  'discovery-srv',
  'discovery-srv-name',
  'insecure-discovery',
  'kubeadm',
  'static-pod',
  'user',
] as const;

/** Flags that every command of etcdutl accepts. */
export const UTILITY_GLOBAL_FLAGS = {
  'write-out': formatFlag(ETCD_FORMATS),
  timeout: valueFlag(
    'duration',
    '10s',
    'has no effect, because files are read without waiting for a lock',
  ),
};

/** Flags that etcd-dump-logs accepts in addition to etcd's own. */
export const DUMP_LOGS_GLOBAL_FLAGS = {
  'write-out': formatFlag(['json', 'k8s', 'simple', 'yaml']),
};

/**
 * Flags that every command of etcd-dump-db accepts. With `json` the output is one object per line.
 */
export const DUMP_DB_GLOBAL_FLAGS = {
  'write-out': formatFlag(['json', 'simple']),
  timeout: UTILITY_GLOBAL_FLAGS.timeout,
};

/** The values of the global flags. */
export type GlobalValues = FlagValues<typeof GLOBAL_FLAGS>;
