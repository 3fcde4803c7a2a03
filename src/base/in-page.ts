/**
 * True in the browser build of the client (scripts/browser.config.ts), which drops the code that this makes
 * unreachable: parts for Node.js, fast paths for heavy loads, and limits that only a node needs. Results and errors
 * must not depend on it.
 */
export const IN_PAGE: boolean = false;
