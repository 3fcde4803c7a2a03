/** The used part of Papa Parse. Its published types would bring those of Node.js into code for browsers. */
declare module 'papaparse' {
  interface Step {
    readonly data: string[];
    readonly errors: readonly unknown[];
    readonly meta: { readonly cursor: number };
  }
  const papa: {
    parse(text: string, options: { delimiter: string; newline: string; step(row: Step): void }): void;
    unparse(rows: readonly (readonly unknown[])[]): string;
  };
  export default papa;
}
