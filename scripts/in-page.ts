/** Takes the place of src/base/in-page.ts in the client for web pages. */
export const IN_PAGE: boolean = true;
