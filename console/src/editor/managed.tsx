import type { Stored } from "../api/kinds";
import { Note } from "../ui/notes";
import { managerOf } from "./manager";

/** Says that a Source, Helm, a Compose project or a controller may overwrite an edit of an object. */
export function ManagedNote({ object }: { object: Pick<Stored, "metadata"> }) {
  const manager = managerOf(object.metadata);
  if (!manager) return null;
  const { what, name, href, consequence } = manager;
  return <Note tone="warn" title={<>Managed by {what} {href ? <a href={href}>{name}</a> : name}</>}>{consequence}</Note>;
}
