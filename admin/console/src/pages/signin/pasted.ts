/** The token in what was pasted: perhaps broken into lines, after "Bearer", or in a link. It throws if there is none. */
export function tokenIn(pasted: string): string {
  const token = pasted.replace(/^\s*Bearer\s/i, "").replace(/\s+/g, "").replace(/^.*#link=/, "");
  if (token.startsWith("rk1.")) throw new Error("This token joins a machine. To sign in, run rookery console.");
  if (!/^[!-~]+$/.test(token)) throw new Error("This is not a token. Copy it again, whole and with nothing else.");
  return token;
}
