/** The table of all public operations. The tests compare it with the product's own lists, and write the manual's page from it. */
import { HTTP_ROWS, S3_ROWS } from './http-rows.js';
import { REDIS_ROWS } from './redis-rows.js';
import type { Row } from './row.js';
import { STORE_ROWS } from './store-rows.js';
import { TYPE_ROWS } from './type-rows.js';

export const ROWS: readonly Row[] = [...TYPE_ROWS, ...STORE_ROWS, ...HTTP_ROWS, ...REDIS_ROWS, ...S3_ROWS];
