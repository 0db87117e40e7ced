// A command line and its words. Quotes are as in a shell; nothing else is special.

/** Splits a line at spaces outside of quotes; undefined if a quote is not closed. */
export function words(line: string): string[] | undefined {
  const word = /(?:[^\s"']|"[^"]*"|'[^']*')+/g;
  if (line.replace(word, "").trim() !== "") return undefined;
  return (line.match(word) ?? []).map((found) => found.replace(/"([^"]*)"|'([^']*)'/g, "$1$2"));
}

/** The line that `words` splits into these. */
export const lineOf = (all: readonly string[] = []) => all.map(quoted).join(" ");

function quoted(word: string): string {
  if (/^[^\s"']+$/.test(word)) return word;
  return word.includes("'") && !word.includes('"') ? `"${word}"` : `'${word.replaceAll("'", `'"'"'`)}'`;
}

export const lineError = (line: string) => !words(line) && "A quote is not closed.";
