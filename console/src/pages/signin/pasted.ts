/** The token in what was pasted: a token, perhaps broken into lines or with "Bearer", or a whole link. It throws if there is none. */
export function tokenIn(pasted: string): string {
  const token = pasted.replace(/^\s*Bearer\s/i, "").replace(/\s+/g, "").replace(/^.*#link=/, "");
  if (token.startsWith("rk1.")) throw new Error("This token joins a machine to the cluster. To sign in, run rookery console.");
  if (!/^[!-~]+$/.test(token)) throw new Error("This is not a token: it has characters that none has. Copy it again, whole.");
  return token;
}
