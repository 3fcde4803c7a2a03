/** The used part of Papa Parse. Its published types would bring those of Node.js into code for browsers. */
declare module 'papaparse' {
  const papa: { unparse(rows: readonly (readonly unknown[])[]): string };
  export default papa;
}
