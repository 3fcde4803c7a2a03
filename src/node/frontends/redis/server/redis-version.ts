/**
 * The newest version of Redis whose commands for data all exist, apart from those of modules. Clients choose commands
 * by it. 8.2 would need XDELEX, XACKDEL and the further operations of BITOP.
 */
export const REDIS_VERSION = '8.0.0';
