/** The search over everything. */
export function Search() {
  return null;
}
