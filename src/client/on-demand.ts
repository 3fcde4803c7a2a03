/** What only a page loads on demand, to keep its first download small. Elsewhere, it is imported directly. */
export { NearerNode } from './nearer-node.js';
export { NearerCopy } from './partitions/nearer-copy.js';
export { retryAfter } from './rights-retry.js';
