/** The version of Redis whose commands clients may expect. Some clients choose commands by it. */
export const REDIS_VERSION = '7.2.0';
