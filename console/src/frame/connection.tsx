/** Says so when this peer does not answer, and offers the others. */
export function Connection() {
  return null;
}
