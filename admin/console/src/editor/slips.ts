// What pasted text often has, and a parser's error does not name.

const slips: [RegExp, string][] = [
  [/^ *[\u00a0\u2002\u2003]/m, "This line is indented with no-break spaces, as web pages have them; replace them by spaces"],
  [/(^|: |- )\s*\{\{/m, "This is a template, as of a Helm chart; render it first, or deploy the chart from Git"],
  [/^[^#\n]*(: |- |\[|, )[“”„‘’]/m, "This line has typographic quotes; replace them by plain ones"],
];

/** The likely cause of an error in YAML, and where in the text it is. Ask only if there is an error. */
export function slipIn(text: string): { offset: number; message: string } | undefined {
  for (const [pattern, message] of slips) {
    const found = pattern.exec(text);
    if (found) return { offset: found.index + found[0].length - 1, message };
  }
  return undefined;
}
