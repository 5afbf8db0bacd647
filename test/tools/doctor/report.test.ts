import { stripVTControlCharacters } from 'node:util';
import { describe, expect, it } from 'vitest';
import { BASIC_COLOURS } from '../../../src/base/platform/colours.js';
import { fillLines } from '../../../src/cli/catalog/wrap.js';
import {
  busiestClients,
  parseConnections,
} from '../../../src/tools/doctor/collect/client-traffic.js';
import { bundleJson, reportText } from '../../../src/tools/doctor/report.js';
import { diagnose } from '../../../src/tools/doctor/rules/diagnose.js';
import { observations, parseMetrics, total } from '../../../src/tools/doctor/series/metrics.js';
import { cluster, member, server, silentServer } from './facts.js';
import { oneDirectory } from './fixtures/fixture.js';

describe('the report', () => {
  it.each([
    ['/var/lib/rancher/k3s/server/db/etcd', /^ {2}systemctl .* restart k3s$/],
    ['/srv/m1', /^ {2}etcd.* --data-dir/],
  ])('starts the member of an intact %s in the way of its platform', async (path, command) => {
    const facts = await oneDirectory({ path, absolutePath: path })();
    const commands = reportText(facts, diagnose(facts)).match(/^ {2}.*/gm);
    expect(commands).toEqual([expect.stringMatching(command)]);
  });

  it('lists evidence and commands below each cause', () => {
    const facts = cluster([server(1), server(2), silentServer(3)]);
    expect(reportText(facts, diagnose(facts))).toBe(`1. m3 is not running; the cause was not found
   - m3 at 10.0.0.3:2379: connection refused
   - m1 and m2 serve, and have all data
   - if another member fails, the cluster accepts no writes
   - checked: its client port, the view of m1 and m2
   - not checked: its settings, its files, its log
   Its server log and its settings may say more. On its machine, run this, with --kubeadm or --settings=FILE:
     journalctl -u UNIT -n 2000 | etcdkit doctor --log=- --endpoints=10.0.0.1:2379,10.0.0.2:2379,10.0.0.3:2379
   If nobody has tried to start m3 since it stopped, start it.
`);
  });

  it.each([
    [[2, 3], 'm2'],
    [[3, 2, 1], 'm1 or m2'],
    [[1, 2, 3, 4, 5], '2 of m1, m2, m4 and m5'],
  ])('says which of the members %j m3 needs for quorum', async (numbers, needed) => {
    const facts = await oneDirectory({ members: numbers.map((number) => member(number)) })();
    expect(reportText(facts, diagnose(facts))).toContain(`For quorum, ${needed} must be running`);
  });

  it('fits a terminal, except for its commands', () => {
    const facts = cluster([server(1), server(2), silentServer(3)]);
    const breakLines = (text: string, indentation: number) =>
      fillLines(text.split(' '), 40 - indentation);
    const text = reportText(facts, diagnose(facts), undefined, { breakLines });
    expect(text).toMatch(/^1\. m3 is not running; the cause was not\n {3}found\n/);
    expect(text.split('\n').filter(({ length }) => length > 40)).toEqual([
      expect.stringMatching(/^ {5}journalctl .*:2379$/),
    ]);
  });

  it('contains no control characters from names', () => {
    const members = [member(1), member(2), member(3, { name: 'm\x1b[31m3' })];
    const facts = cluster([server(1), server(2), silentServer(3)], { members });
    expect(reportText(facts, diagnose(facts))).not.toContain('\x1b');
    const coloured = reportText(facts, diagnose(facts), BASIC_COLOURS);
    expect(coloured).toContain(
      '\x1b[31m1. "m\\x1b[31m3 is not running; the cause was not found"\x1b[39m',
    );
    expect(stripVTControlCharacters(coloured)).toBe(reportText(facts, diagnose(facts)));
  });
});

it('a bundle contains key prefixes only on request', () => {
  const status = { databaseBytes: 2.2e9, usedBytes: 2.2e9 };
  const ranges = [{ prefix: '/secret/plan/', keys: 3, bytes: 9 }];
  const facts = cluster([server(1, { status })], { ranges });
  expect(bundleJson(facts, false, diagnose)).not.toContain('secret');
  expect(bundleJson(facts, true, diagnose)).toContain('/secret/plan/ has 3 keys');
});

it('metrics are added up by label, and histograms have a median', () => {
  const last = parseMetrics(`# TYPE a counter
a{b="x y",c="1"} 2
a{b="z",c="1"} 3
ab 7
t_bucket{le="0.1"} 1
t_bucket{le="0.3"} 5
t_bucket{le="+Inf"} 6
`);
  expect([total(last, 'a'), total(last, 'a', 'b="x y"'), total(last, 'b')]).toEqual([
    5,
    2,
    undefined,
  ]);
  const { count, median } = observations({ last }, 't');
  expect({ count, median }).toEqual({ count: 6, median: expect.closeTo(0.2) });
  expect(observations({ first: last, last }, 't')).toEqual({ count: 0, median: 0 });
});

/** Output of `ss`, with the counters that matter. */
function ssOutput(received: number): string {
  return `0      0      127.0.0.1:54806 127.0.0.1:2379 users:(("etcdctl",pid=3190,fd=5))
\t bbr rto:204 bytes_sent:220 bytes_acked:221 bytes_received:${received} segs_out:10
0      0      127.0.0.1:2379 127.0.0.1:54806 users:(("etcd",pid=3077,fd=13))
\t bbr rto:208 bytes_sent:${received} bytes_acked:${received} bytes_received:220 segs_out:7
0      0      [::ffff:10.0.0.1]:2379 [::ffff:10.0.0.9]:40000
\t cubic rto:208 bytes_acked:90 segs_out:7
`;
}

it('clients are found in the output of ss, and local clients are listed with their process', () => {
  const [before, after] = [137, 1137].map((bytes) => parseConnections(ssOutput(bytes), ['2379']));
  expect(before && after && busiestClients('2379', before, after)).toEqual([
    {
      address: '127.0.0.1:54806',
      process: { name: 'etcdctl', id: 3190 },
      sentBytes: 0,
      receivedBytes: 1000,
    },
    { address: '10.0.0.9:40000', process: undefined, sentBytes: 0, receivedBytes: 0 },
  ]);
});
