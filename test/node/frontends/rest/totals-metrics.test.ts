/** A real Prometheus scrapes a table. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { expect, it, vi } from 'vitest';
import { freePort } from '../../../processes/free-port.js';
import { aFolder, aNode, atTheEnd, urlOf } from '../../nodes.js';

it('Prometheus gets each group as a series, whatever its text', async () => {
  const [node, folder, port] = [await aNode(), await aFolder(), await freePort(new Set())];
  const jobs = ['a"} 1\nup{x="', 'back\\slash\\n', 'Zürich ☎', 7, '7', null, ''];
  for (const [wait, job] of jobs.entries()) node.store.collection('calls').set(`${wait}`, { job, wait });
  node.store.increment('up/a', 3);
  const params = { format: ['prometheus'], by: ['job'], 'value.longest': ['max:wait'], 'value.none': ['avg:talk'] };
  for (const path of [`/calls?${new URLSearchParams(params).toString()}`, '?prefix=up/&format=prometheus']) {
    const input = await (await fetch(`${urlOf(node)}/v1/totals${path}`)).text();
    expect(input).toContain('merganser_totals_group_value');
    execFileSync('promtool', ['check', 'metrics'], { input });
  }
  const targets = [new URL(urlOf(node)).host];
  const scrape = {
    job_name: 'calls',
    scrape_interval: '1s',
    metrics_path: '/v1/totals/calls',
    params,
    static_configs: [{ targets }],
  };
  await writeFile(`${folder}/config.yml`, JSON.stringify({ scrape_configs: [scrape] }));
  const flags = ['--config.file=config.yml', '--storage.tsdb.path=data', `--web.listen-address=127.0.0.1:${port}`];
  const server = spawn('prometheus', flags, { cwd: folder, stdio: 'ignore' });
  const ended = once(server, 'exit');
  atTheEnd(() => server.kill('SIGKILL') && ended);
  await vi.waitFor(async () => {
    const { data } = await (
      await fetch(`http://127.0.0.1:${port}/api/v1/query?query=sort(merganser_totals_group_value)`)
    ).json();
    expect(data.result.map(({ metric }) => metric.by_job)).toEqual([...jobs.slice(0, 3), '7', '"7"', undefined, '""']);
  });
}, 120_000);
