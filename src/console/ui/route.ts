/**
 * The address of a page, such as `#/data?prefix=cart/`. It is a fragment, so that it collides with no route of the
 * node, works behind a proxy, and keeps names of keys out of access logs.
 */
export type Params = Readonly<Record<string, string | undefined>>;

export function currentRoute(): { readonly page: string; readonly params: Params } {
  const [, page = '', query = ''] = /^#\/([a-z]*)\??(.*)/.exec(location.hash) ?? [];
  return { page, params: Object.fromEntries(new URLSearchParams(query)) };
}

export function hrefOf(page: string, params: Params = {}): string {
  const query = new URLSearchParams();
  for (const [name, value = ''] of Object.entries(params)) if (value !== '') query.set(name, value);
  return `#/${page}${query.size === 0 ? '' : '?'}${query.toString()}`;
}

export function go(page: string, params: Params): void {
  location.hash = hrefOf(page, params);
}
