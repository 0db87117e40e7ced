// Variables as people write them, and as Kubernetes reads them.

/** The text for a pod's spec that a container gets as `text`. Kubernetes would expand $(NAME), and make $ of $$. */
export const literal = (text: string) => text.replace(/\$(?=[$(])/g, "$$$$");

/** What a container gets for a value of a pod's spec, in words; false if that is the value itself. */
export function expansionOf(value: string): string | false {
  const reference = /\$\([^)]+\)/.exec(value.replaceAll("$$", ""))?.[0];
  if (reference) return `${reference} becomes the value of that variable, if there is one. $${reference} stays text.`;
  return value.includes("$$") && `$$ stands for $, so the container gets ${value.replaceAll("$$", "$")}`;
}

const line = /\s*(?:#.*|(?:export +)?([\w.-]+)[ \t]*=(?:[ \t]*(?:"((?:[^"\\]|\\.)*)"|'([^']*)')[ \t]*(?:#.*)?|(.*)))?(?:\n|$)/y;

/** The variables in the text of a .env file. It throws at a line that is none. */
export function readEnv(written: string): { name: string; value: string }[] {
  const text = written.replace(/\r\n?/g, "\n"), found = [];
  for (let at = 0; at < text.length; at = line.lastIndex) {
    line.lastIndex = at;
    const match = line.exec(text);
    if (!match) throw new Error(`Nothing was pasted, because line ${text.slice(0, at).split("\n").length} is not NAME=value.`);
    const [, name, double, single, bare = ""] = match;
    const unescaped = double?.replace(/\\([n"\\$])/g, (_, c: string) => (c === "n" ? "\n" : c));
    if (name) found.push({ name, value: unescaped ?? single ?? bare.replace(/\s+#.*/, "").trim() });
  }
  return found;
}
