/** The name of an object in permissions. For example, `read:objects/photos/2026/*` covers `2026/a.png` in "photos". */
export function permissionKey(bucket: string, key: string): string {
  return `objects/${bucket}/${key}`;
}
