/** The text of a file in UTF-8, or in UTF-16 as PowerShell writes it, without a byte order mark. It throws for others. */
export async function textOf(file: Blob & { name?: string }): Promise<string> {
  const bytes = new Uint8Array(await file.arrayBuffer());
  const [first, second] = bytes;
  const little = (first === 0xff && second === 0xfe) || (!!first && second === 0);
  const big = (first === 0xfe && second === 0xff) || (first === 0 && !!second);
  const text = decoded(bytes, little ? "utf-16le" : big ? "utf-16be" : "utf-8");
  if (text === undefined || text.includes("\0")) {
    throw new Error(`${file.name ?? "The file"} is not text in UTF-8 or UTF-16.`);
  }
  return text.replace(/^\ufeff/, "");
}

/** The text that encodes to exactly these bytes; undefined if there is none. */
export function decoded(bytes: Uint8Array, encoding = "utf-8"): string | undefined {
  try {
    return new TextDecoder(encoding, { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    return undefined;
  }
}
