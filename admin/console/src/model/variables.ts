// Variables as people write them, and as Kubernetes reads them.

/** The text for a pod's spec that a container gets as `text`. Kubernetes would expand $(NAME), and make $ of $$. */
export const literal = (text: string) => text.replace(/\$(?=[$(])/g, "$$$$");

// In a field, every $ is text except before (NAME), where Kubernetes' rules stay, so that references can be edited.

/** The value for a pod's spec of what was typed into a field. */
export const fromField = (text: string) => text.replace(/\$+\([\w.-]+\)|\$(?=[$(])/g, (found) => (found === "$" ? "$$" : found));

/** The inverse of `fromField`. */
export const toField = (value: string) =>
  value.replace(/\$+\([\w.-]+\)|\$\$|\$\([^)]*\)/g, (found) => (found === "$$" ? "$" : found));

/** What a container gets for the first $(NAME) in a value of a pod's spec, in words; false if there is none. */
export function expansionOf(value: string): string | false {
  const [, dollars, name = ""] = /(\$+)(\([\w.-]+\))/.exec(value) ?? [];
  if (!dollars) return false;
  return dollars.length % 2 === 1
    ? `$${name} becomes the value of that variable, if there is one. $$${name} stays text.`
    : `For ${dollars}${name}, the container gets ${dollars.slice(dollars.length / 2)}${name}`;
}

const line = /\s*(?:#.*|(?:export +)?([\w.-]+)[ \t]*=(?:[ \t]*(?:"((?:[^"\\]|\\.)*)"|'([^']*)')[ \t]*(?:#.*)?|(.*)))?(?:\n|$)/y;

const inValue = /\\([n"\\$])|\$(\$)|\$(\w+)|\$\{(\w+)(?::-([^${}]*))?\}/g;

/** A value as Compose reads it. Only a reference to no earlier line stays text, where Compose would cut a password short. */
const expanded = (value: string, quoted: boolean, earlier: Map<string, string>) =>
  value.replace(inValue, (all: string, ...[escape, dollar, bare, braced, otherwise]: (string | undefined)[]) => {
    if (escape) return !quoted ? all : escape === "n" ? "\n" : escape;
    const known = earlier.get(bare ?? braced ?? "");
    return dollar ?? (known === "" ? otherwise ?? "" : known ?? otherwise ?? all);
  });

/** The variables in the text of a .env file. It throws at a line that is none. */
export function readEnv(written: string): { name: string; value: string }[] {
  const text = written.replace(/\r\n?/g, "\n"), found = [], earlier = new Map<string, string>();
  for (let at = 0; at < text.length; at = line.lastIndex) {
    line.lastIndex = at;
    const match = line.exec(text);
    if (!match) throw new Error(`Nothing was pasted, because line ${text.slice(0, at).split("\n").length} is not NAME=value.`);
    const [, name, double, single, bare = ""] = match;
    if (!name) continue;
    const value = single ?? expanded(double ?? bare.replace(/\s+#.*/, "").trim(), double !== undefined, earlier);
    found.push({ name, value });
    earlier.set(name, value);
  }
  return found;
}
