/** Above the table of a collection: its filters and order, and how the node answers them. */
import { type ReactNode, useState } from 'react';
import { count } from '../format.js';
import { useClient, useLive } from '../ui/hooks.js';
import { go, hrefOf, type Params } from '../ui/route.js';
import type { DocumentSource } from './document-source.js';
import { COMPARISONS, filtersIn, withFilter } from './filters.js';

export function QueryBar({
  params,
  fields,
}: {
  readonly params: Params;
  readonly fields: readonly string[];
}): ReactNode {
  const [field, setField] = useState('');
  const [comparison, setComparison] = useState('eq');
  const [text, setText] = useState('');
  const add = (): void => {
    go('collections', withFilter(params, { field, comparison, text }));
    setField('');
    setText('');
  };
  return (
    <>
      <form
        className="toolbar"
        onSubmit={(event) => {
          event.preventDefault();
          add();
        }}
      >
        <input
          aria-label="Field"
          placeholder="field"
          list="fields"
          required
          autoCapitalize="off"
          value={field}
          onChange={({ target }) => setField(target.value)}
        />
        <datalist id="fields">
          {fields.map((name) => (
            <option key={name} value={name} />
          ))}
        </datalist>
        <select aria-label="Comparison" value={comparison} onChange={({ target }) => setComparison(target.value)}>
          {Object.entries(COMPARISONS).map(([name, sign]) => (
            <option key={name} value={name}>
              {sign}
            </option>
          ))}
        </select>
        <input
          aria-label="Value"
          placeholder={comparison === 'in' ? 'a,b,c' : 'value'}
          autoCapitalize="off"
          value={text}
          onChange={({ target }) => setText(target.value)}
        />
        <button>Filter</button>
      </form>
      <Chips params={params} />
    </>
  );
}

function Chips({ params }: { readonly params: Params }): ReactNode {
  const chips = filtersIn(params).map((each) => [
    each.name,
    `${each.field} ${COMPARISONS[each.comparison]} ${each.text}`,
  ]);
  if (params['order'] !== undefined) chips.push(['order', `order: ${params['order']}`]);
  if (params['scan'] !== undefined) chips.push(['scan', 'may read all documents']);
  return (
    <p className="tags">
      {chips.map(([name = '', label]) => (
        <a key={name} className="tag" title="Remove" href={hrefOf('collections', { ...params, [name]: '' })}>
          {label} ×
        </a>
      ))}
    </p>
  );
}

interface PlanProps {
  readonly source: DocumentSource;
  /** The conditions alone, and the whole query of the page. */
  readonly counted: object;
  readonly query: object | undefined;
}

export function Plan({ source, counted, query }: PlanProps): ReactNode {
  const { db } = useClient();
  const { name, isWhole } = source;
  const { value: total } = useLive(() => source.count(counted), [name, counted], 3000);
  const explain = async () => (query && isWhole ? db.collection(name).explain({ ...query }) : undefined);
  const { value: plan } = useLive(explain, [name, query], 3000);
  return (
    <p className="tags" data-plan="">
      {total !== undefined && (
        <b>
          {count(total)} {total === 1 ? 'document' : 'documents'}
        </b>
      )}
      {plan && <span>{plan.index === undefined ? 'no index used' : `index used: ${plan.index.join(', ')}`}</span>}
      {plan && plan.skipped > 0 && <span>{count(plan.skipped)} read and not shown</span>}
    </p>
  );
}
