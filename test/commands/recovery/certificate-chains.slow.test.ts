import { readFileSync } from 'node:fs';
import { describe, expect, it, onTestFinished } from 'vitest';
import { silentLogger } from '../../../src/base/logger.js';
import { DAY } from '../../../src/base/period.js';
import { IS_WINDOWS } from '../../../src/base/platform/system.js';
import { parseCertificate } from '../../../src/protocol/tls/x509/certificate.js';
import { pemBlocks } from '../../../src/protocol/tls/x509/pem.js';
import { parseTrustedCertificates } from '../../../src/protocol/tls/x509/trusted-certificates.js';
import {
  CertificatePurpose,
  verifyCertificate,
} from '../../../src/protocol/tls/x509/verify-certificate.js';
import { nodePlatform } from '../../../src/server/platform.js';
import { run } from '../../safety/support.js';
import { TestAuthority } from '../../support/certificates.js';
import { IS_EXHAUSTIVE } from '../../support/scale.js';
import { stablePort } from '../../support/stable-port.js';
import { startMember } from '../../support/start-member.js';
import { tempDir } from '../../support/temp-dir.js';
import { controlPlane, put } from './node.js';

/* The drill and the doctor get the same chains, in each of which one authority ends early. */

const LONG = 300 * DAY;

/** Each returns what a server sends with its certificate, and what its clients trust. */
type Chains = (authorities: Awaited<ReturnType<typeof authoritiesFor>>) => [string, string];

/** @param millis how long the certificates named `short…` last */
async function authoritiesFor(millis: number) {
  const directory = await tempDir();
  const root = new TestAuthority(directory, 'root', undefined, LONG);
  const issuing = new TestAuthority(directory, 'issuing', root, LONG);
  const namesake = new TestAuthority(await tempDir(), 'root', undefined, LONG);
  const other = new TestAuthority(directory, 'other', undefined, LONG);
  return {
    leaf: issuing.issue('member', { endsInMillis: LONG }),
    root: root.certify(root, LONG),
    shortRoot: root.certify(root, millis),
    issuing: root.certify(issuing, LONG),
    shortIssuing: root.certify(issuing, millis),
    namesake: readFileSync(namesake.caFile, 'utf8'),
    shortCrossSigned: other.certify(root, millis),
  };
}

/** The last column names the authority that ends the chain early. */
const CHAINS: [string, Chains, string | undefined][] = [
  ['a sound chain', (of) => [of.issuing, of.root], undefined],
  ['the intermediate', (of) => [of.shortIssuing, of.root], 'issuing'],
  ['the root', (of) => [of.issuing, of.shortRoot], 'root'],
  [
    'a root beside a lasting one of its name',
    (of) => [of.issuing, of.namesake + of.shortRoot],
    'root',
  ],
  ['a trusted intermediate', (of) => ['', of.root + of.shortIssuing], 'issuing'],
  [
    'an intermediate that is also sent renewed',
    (of) => [of.shortIssuing + of.issuing, of.root],
    undefined,
  ],
  [
    'a root that is also trusted renewed',
    (of) => [of.issuing + of.shortRoot, of.shortRoot + of.root],
    undefined,
  ],
  [
    'a root above a trusted intermediate',
    (of) => [of.issuing, of.shortRoot + of.issuing],
    undefined,
  ],
  [
    'a cross-signature that is not needed',
    (of) => [of.issuing + of.shortCrossSigned, of.root],
    undefined,
  ],
];

async function filesOf(chains: Chains, millis: number) {
  const authorities = await authoritiesFor(millis);
  const { certFile, keyFile, certificate } = authorities.leaf;
  const [sent, trusted] = chains(authorities);
  return {
    certFile: put(certFile, certificate + sent),
    keyFile,
    caFile: put(`${certFile}.ca`, trusted),
  };
}

/** Asks the verifier of the client, which other tests compare with Go's. */
function verify({ certFile, caFile }: { certFile: string; caFile: string }): void {
  const [leaf, ...others] = pemBlocks(readFileSync(certFile)).map(({ bytes }) =>
    parseCertificate(bytes),
  );
  const roots = parseTrustedCertificates(readFileSync(caFile)).pool;
  if (leaf)
    verifyCertificate(leaf, others, {
      roots,
      purpose: CertificatePurpose.server,
      nowMillis: Date.now(),
    });
}

async function doctorOn(files: Awaited<ReturnType<typeof filesOf>>) {
  const endpoint = `https://127.0.0.1:${await stablePort()}`;
  const flags = [
    ...[`--listen-client-urls=${endpoint}`, `--advertise-client-urls=${endpoint}`],
    ...[`--cert-file=${files.certFile}`, `--key-file=${files.keyFile}`],
  ];
  const member = await startMember({
    dataDirectory: await tempDir(),
    flags,
    logger: silentLogger,
    platform: nodePlatform,
  });
  onTestFinished(() => member.stop());
  const { stdout } = await run(`doctor --endpoints=${endpoint} --cacert=${files.caFile} -w=json`);
  return JSON.parse(stdout).verdicts as { id: string; title: string; evidence: string[] }[];
}

describe.skipIf(IS_WINDOWS)('an authority that ends early', () => {
  it.each(CHAINS)('fails the drill if clients refuse the chain: %s', async (_, chains, name) => {
    const files = await filesOf(chains, -60_000);
    const { node, backUpNode, verify: check } = await controlPlane();
    node.addFlags(`--tls-cert-file=${files.certFile}`, `--client-ca-file=${files.caFile}`);
    await backUpNode();
    const { exitCode, stdout, stderr } = await check('--drill');
    if (name === undefined) {
      verify(files);
      expect([exitCode, stderr]).toEqual([0, '']);
    } else {
      expect(() => verify(files)).toThrow(/expired/);
      expect([exitCode, stdout]).toEqual([
        1,
        expect.stringMatching(`(CN=${name}, which|\\.ca) expired`),
      ]);
    }
  });

  it("fails the drill if only a kubeconfig has the root's old certificate", async () => {
    const { leaf, issuing, root, shortRoot } = await authoritiesFor(-60_000);
    const { node, backUpNode, verify: check } = await controlPlane();
    const kubeconfig = put(
      node.path('srv/kubeconfig'),
      `certificate-authority-data: ${btoa(shortRoot)}`,
    );
    node.addFlags(
      `--tls-cert-file=${put(leaf.certFile, leaf.certificate + issuing)}`,
      `--client-ca-file=${put(node.path('srv/ca.crt'), root)}`,
    );
    node.setPod('kube-scheduler', [`--kubeconfig=${kubeconfig}`], node.path('srv'));
    await backUpNode();
    expect((await check('--drill')).stdout).toContain(
      `failed: ${kubeconfig} has the authority CN=root, which expired`,
    );
  });

  // The doctor watches a member for two seconds, and has the other chains in common with the drill.
  it.each(IS_EXHAUSTIVE ? CHAINS : CHAINS.slice(0, 3))(
    'is announced by the doctor: %s',
    async (_, chains, name) => {
      const verdicts = await doctorOn(await filesOf(chains, 3.5 * DAY));
      const expected = {
        id: 'certificate-expires',
        title: expect.stringContaining('expires in 3 days'),
        evidence: expect.arrayContaining([`issued for CN=${name} by CN=root`]),
      };
      expect(verdicts.filter(({ id }) => id.startsWith('certificate'))).toMatchObject(
        name ? [expected] : [],
      );
    },
  );

  it.each(CHAINS.slice(1, 3))(
    "is the doctor's first verdict once it has expired: %s",
    async (_, chains, name) => {
      const [first] = await doctorOn(await filesOf(chains, -60_000));
      expect(first).toMatchObject({
        id: 'certificate-expired',
        evidence: expect.arrayContaining([`issued for CN=${name} by CN=root`]),
      });
    },
  );
});
