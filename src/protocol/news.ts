/** Selects the pages of changes that a reader gets. */
import type { ChangePage } from './changes.js';

/**
 * Whether a reader needs the page. The first one tells it that it is up to date, even without changes. A node
 * that lags behind the cursor repeats its empty page.
 */
export function isNews(page: ChangePage, previous: ChangePage | undefined): boolean {
  if (page.changes.length > 0 || page.reset || previous === undefined) return true;
  return previous.more && !(page.more && page.cursor === previous.cursor);
}
