import type { Stored } from "../api/kinds";
import { useProjectNames } from "../api/projects";
import { Note } from "../ui/notes";
import { managerOf } from "./manager";

/** Says that a Source, Helm, a Compose project or a controller may overwrite an edit of an object, or undo its deletion. */
export function ManagedNote({ object, deleting }: { object: Pick<Stored, "metadata">; deleting?: boolean }) {
  const manager = managerOf(object.metadata);
  const projectName = useProjectNames(manager?.project ?? null);
  if (!manager) return null;
  const { what, project, href, consequence, returns } = manager, name = project ? projectName(project) : manager.name;
  const title = <>Managed by {what} {href ? <a href={href}>{name}</a> : name}</>;
  return <Note tone="warn" title={title}>{deleting ? returns : consequence}</Note>;
}
