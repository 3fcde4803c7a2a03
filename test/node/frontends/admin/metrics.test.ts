/** Tests the metrics with promtool, the checker of Prometheus. */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { aClient, aNode, urlOf } from '../../nodes.js';

const ALERTS = 'docs/monitoring/alerts.yml';
const DASHBOARD = 'docs/monitoring/grafana.json';

async function metricsOf(url: string): Promise<string> {
  const response = await fetch(`${url}/metrics`);
  expect(response.headers.get('content-type')).toContain('text/plain; version=0.0.4');
  return response.text();
}

/** The value of a sample, such as `merganser_keys{type="counter"}`. */
function valueOf(metrics: string, sample: string): number | undefined {
  const line = metrics.split('\n').find((text) => text.startsWith(`${sample} `));
  return line === undefined ? undefined : Number(line.slice(sample.length));
}

it('follows the conventions of Prometheus, and reports keys, operations, peers and members', async () => {
  const us = await aNode({ region: 'us', node: 'us-1' });
  await aNode({ region: 'eu', node: 'eu-1', join: [urlOf(us)] });
  const db = await aClient(urlOf(us));
  await metricsOf(urlOf(us));
  await Promise.all([db.counter('calls').increment(), db.counter('calls').increment(), db.delete('none')]);
  await db.counter('calls').value();
  const metrics = await metricsOf(urlOf(us));
  execFileSync('promtool', ['check', 'metrics'], { input: metrics, stdio: 'pipe' });
  const values = Object.fromEntries(
    [
      'merganser_ready',
      'merganser_node_info{node="us-1",region="us",cluster="merganser"}',
      'merganser_client_operations_total{type="counter",method="increment"}',
      'merganser_client_operations_total{type="counter",method="value"}',
      'merganser_client_operations_total{type="store",method="delete"}',
      'merganser_peer_connected{peer="eu-1",region="eu"}',
    ].map((sample) => [sample, valueOf(metrics, sample)]),
  );
  expect(Object.values(values)).toEqual([1, 1, 2, 1, 1, 1]);
  expect(valueOf(metrics, 'merganser_keys{type="counter"}')).toBeGreaterThanOrEqual(1);
  expect(valueOf(metrics, 'merganser_member_missing_writes{member="eu-1",region="eu",state="alive"}')).toBeDefined();
  expect(valueOf(metrics, 'merganser_client_request_seconds_count')).toBeGreaterThanOrEqual(2);
  expect(valueOf(metrics, 'process_resident_memory_bytes')).toBeGreaterThan(1e6);
});

it('has alert rules and a dashboard that use only metrics of the node', async () => {
  execFileSync('promtool', ['check', 'rules', ALERTS], { stdio: 'pipe' });
  const us = await aNode({ region: 'us', node: 'us-1' });
  const known = new Set((await metricsOf(urlOf(us))).match(/^# TYPE \S+/gm)?.map((line) => line.slice(7)));
  const used = [ALERTS, DASHBOARD].flatMap(
    (file) => readFileSync(file, 'utf8').match(/\b(merganser|nodejs|process)_\w+/g) ?? [],
  );
  expect(used.length).toBeGreaterThan(20);
  expect(used.filter((name) => !known.has(name.replace(/_(bucket|sum|count)$/, '')) && !known.has(name))).toEqual([]);
});
