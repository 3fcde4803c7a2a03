/**
 * Keeps what a person has typed in the storage of the tab, so that it survives a reload and a visit to another page. A
 * draft also holds what they saw, on which its edit depends. That is data, so drafts end with the sign-in.
 */
import { useEffect, useState } from 'react';
import { hashText } from '../../base/hash.js';
import { fromBase64url, toBase64url } from '../../base/base64url.js';
import { accessToken } from '../token.js';

const PREFIX = 'merganser-draft ';

export interface Drafting<T> {
  readonly draft: T | undefined;
  /** Whether the person has changed it. */
  readonly isTouched: boolean;
  /** Replaces the draft by one that is not worth keeping, or ends it. */
  readonly begin: (draft?: T) => void;
  readonly change: (draft: T) => void;
}

/** @param name of the editor. It must not change while the component is mounted */
export function useDraft<T>(name: string): Drafting<T> {
  // Another tab can replace the token that the screen keeps.
  const [item] = useState(() => `${PREFIX}${hashText(accessToken() ?? '')} ${name}`);
  const [{ draft, isTouched, isAtRisk }, setState] = useState<{
    draft?: T | undefined;
    isTouched: boolean;
    isAtRisk?: boolean;
  }>(() => {
    const kept = sessionStorage.getItem(item);
    return kept === null ? { isTouched: false } : { draft: decode(JSON.parse(kept)) as T, isTouched: true };
  });
  useEffect(() => {
    // The browser asks before a reload drops a draft for which the storage has no room.
    const ask = (event: Event): void => void (isAtRisk && event.preventDefault());
    addEventListener('beforeunload', ask);
    return () => removeEventListener('beforeunload', ask);
  }, [isAtRisk]);
  const begin = (next?: T): void => {
    sessionStorage.removeItem(item);
    setState({ draft: next, isTouched: false });
  };
  const change = (next: T): void => {
    try {
      sessionStorage.setItem(item, JSON.stringify(encode(next)));
      setState({ draft: next, isTouched: true });
    } catch {
      sessionStorage.removeItem(item);
      setState({ draft: next, isTouched: true, isAtRisk: true });
    }
  };
  return { draft, isTouched, begin, change };
}

export function forgetDrafts(): void {
  for (const item of Object.keys(sessionStorage)) if (item.startsWith(PREFIX)) sessionStorage.removeItem(item);
}

type Encoded = string | boolean | null | readonly [kind: string, content?: unknown];

/** JSON lacks bytes, infinite numbers and undefined, and an edit compares what was seen exactly. */
function encode(value: unknown): Encoded {
  if (value === undefined) return ['undefined'];
  if (typeof value === 'number') return ['number', Object.is(value, -0) ? '-0' : `${value}`];
  if (typeof value !== 'object' || value === null) return value as Encoded;
  if (value instanceof Uint8Array) return ['bytes', toBase64url(value)];
  return Array.isArray(value) ? ['array', value.map(encode)] : ['object', Object.entries(value).map(encode)];
}

function decode(value: unknown): unknown {
  if (!Array.isArray(value)) return value;
  const [kind, content] = value as [string, never];
  if (kind === 'number') return Number(content);
  if (kind === 'bytes') return fromBase64url(content);
  const items = (content as unknown[] | undefined)?.map(decode);
  return kind === 'object' ? Object.fromEntries(items as [string, unknown][]) : items;
}
