// The names of images.

export const withoutDigest = (image: string) => image.replace(/@sha256:.*/, "");

export const withShortDigest = (image: string) => image.replace(/@sha256:(.{8}).*/, "@$1…");

/** Registries offer a name for copying as a whole command. */
export const withoutPull = (text: string) => text.replace(/^\s*(\$ +)?(docker|podman) +(image +)?pull +(?=\S)/, "");

/** REGISTRY/PATH:TAG@DIGEST. It is a little wider than the runtime's grammar. */
const reference = /^((\[[\da-f:]+\]|[A-Za-z\d.-]+)(:\d+)?\/)?[a-z\d][a-z\d._/-]*(:\w[\w.-]*)?(@[a-z\d]+:[\da-f]+)?$/;

/** Why no image can have this name; false if one can, or it is empty. The API takes any, and the pod then fails. */
export function imageError(text: string): string | false {
  const name = text.trim();
  if (name === "" || reference.test(name)) return false;
  return reference.test(name.toLowerCase())
    ? "The name of an image has no capitals."
    : "Give only the name of the image, as nginx:1.27 or ghcr.io/team/app:2.";
}
