// Names for what is deployed.

const label = /^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/;

/** What is wrong with the name of a namespace, an application or a Source; false if nothing is, or it is empty. */
export const nameError = (name: string) =>
  name !== "" && !label.test(name) && "Use lower-case letters, digits and dashes, at most 63, and no dash at either end.";

/** The nearest valid name to a text; empty if there is none. */
export const toName = (text: string) => text.toLowerCase().replace(/[^a-z0-9]+/g, "-").slice(0, 50).replace(/^-+|-+$/g, "");

/** "nginx" for docker.io/library/nginx:1.27. */
export const nameOfImage = (image: string) => toName(image.trim().replace(/@.*/, "").split("/").at(-1)?.split(":")[0] ?? "");

/** "site" for git@example.org:team/site.git. */
export const nameOfRepository = (address: string) =>
  toName(address.trim().replace(/#.*/, "").replace(/(\.git)?\/*$/, "").split(/[/:]/).at(-1) ?? "");
