/** The page "Objects": buckets, their folders, and objects to download. */
import { type ReactNode, useState } from 'react';
import { formatBytes } from '../base/units.js';
import { dateAndTime } from './format.js';
import { download, request } from './request.js';
import { useAction, useLive } from './ui/hooks.js';
import { hrefOf, type Params } from './ui/route.js';
import { Grid, Pager, Problem } from './ui/widgets.js';

interface Listing {
  readonly prefixes: readonly string[];
  readonly objects: readonly { readonly key: string; readonly size: number; readonly modified: number }[];
  readonly next?: string;
}

export function ObjectsPage({ params }: { readonly params: Params }): ReactNode {
  const { value: buckets, error } = useLive(
    async () => (await request('./console/buckets')).json() as Promise<string[]>,
    [],
    5000,
  );
  const { bucket = buckets?.[0], prefix = '' } = params;
  return (
    <div className="browser">
      <aside className="card">
        <h2>Buckets</h2>
        <ul className="tree">
          {buckets?.map((name) => (
            <li key={name}>
              <a href={hrefOf('objects', { bucket: name })} aria-current={name === bucket}>
                {name}
              </a>
            </li>
          ))}
        </ul>
        <Problem error={error} />
      </aside>
      {bucket !== undefined && <Folder key={`${bucket}/${prefix}`} bucket={bucket} prefix={prefix} />}
      {bucket === undefined && buckets && (
        <section className="card">
          <p className="note">No buckets yet. Store a file with any S3 client, or with:</p>
          <pre>curl --data-binary @FILE {new URL('v1/blobs', location.href).href}</pre>
        </section>
      )}
    </div>
  );
}

function Folder({ bucket, prefix }: Readonly<Record<'bucket' | 'prefix', string>>): ReactNode {
  const [cursors, turn] = useState<readonly string[]>([]);
  const path = `./console/objects?${new URLSearchParams({ bucket, prefix, after: cursors.at(-1) ?? '' }).toString()}`;
  // A backing store may charge for each listing.
  const { value: page, error } = useLive(async () => (await request(path)).json() as Promise<Listing>, [path], 30_000);
  const action = useAction();
  // A token may read a prefix that ends within a name.
  const nameOf = (key: string): string => key.slice(prefix.lastIndexOf('/') + 1);
  const save = (key: string): void =>
    action.run(() => download(`./console/object?${new URLSearchParams({ bucket, key }).toString()}`, nameOf(key)));
  return (
    <section className="card">
      {prefix !== '' && (
        <a className="back" href={hrefOf('objects', { bucket, prefix: prefix.replace(/[^/]*\/?$/, '') })}>
          ‹ Up
        </a>
      )}
      <h2 className="title">
        {bucket}/{prefix}
      </h2>
      <Problem error={error ?? action.error} />
      <Grid titles={['name', 'size', 'modified', '']}>
        {page?.prefixes.map((folder) => (
          <tr key={folder}>
            <td colSpan={4}>
              <a href={hrefOf('objects', { bucket, prefix: folder })}>{nameOf(folder)}</a>
            </td>
          </tr>
        ))}
        {page?.objects.map(({ key, size, modified }) => (
          <tr key={key}>
            <td title={key}>{nameOf(key)}</td>
            <td>{formatBytes(size)}</td>
            <td>{dateAndTime(modified)}</td>
            <td className="row-actions">
              <button className="link" disabled={action.isBusy} onClick={() => save(key)}>
                Download
              </button>
            </td>
          </tr>
        ))}
      </Grid>
      <Pager cursors={cursors} next={page?.next} turn={turn} />
    </section>
  );
}
