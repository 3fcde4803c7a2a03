/**
 * True in the browser build of the client, where bundle size matters more than speed. That build
 * (scripts/browser.config.ts) replaces this constant with `true` and removes the dead code: parts for Node.js, fast
 * paths for heavy loads, and checks that the node repeats with the same error.
 */
export const IN_PAGE: boolean = false;
