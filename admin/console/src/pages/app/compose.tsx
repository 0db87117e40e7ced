import { FileCode } from "lucide-preact";
import { managerOf } from "../../editor/manager";
import type { Application } from "../../model/applications";
import { ButtonLink } from "../../ui/button";
import { Note } from "../../ui/notes";

/** The page of its Compose file; undefined if it has none, or if a Source has the file. */
export function composeFileOf({ object }: Application): string | undefined {
  const href = managerOf(object.metadata)?.href;
  return href?.startsWith("#/project/") ? `${href}/files` : undefined;
}

export function ComposeNote({ href }: { href: string }) {
  return (
    <Note tone="busy" title="This is a service of a Compose project"
      action={<ButtonLink small icon={FileCode} href={href}>Open the Compose file</ButtonLink>}>
      Change it in the file: the next <code>compose up</code> overwrites a change that is made here.
    </Note>
  );
}
