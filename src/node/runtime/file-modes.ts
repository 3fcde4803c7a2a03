/** The modes of files with data, and of their folders: only the user of the process has access. */
export const PRIVATE_FILE = 0o600;
export const PRIVATE_FOLDER = 0o700;
