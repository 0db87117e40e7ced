import { Note, Prose } from "../../ui/notes";
import type { Finding } from "./work";
import "./project.css";

const groups = [
  { severity: "refusal", tone: "bad", title: "This cannot be applied" },
  { severity: "warning", tone: "warn", title: "Mind this" },
  { severity: "note", tone: "idle", title: "Good to know" },
] as const;

/** What the translation says about the keys of the files. */
export function Findings({ findings = [] }: { findings?: Finding[] }) {
  return (
    <>
      {groups.map(({ severity, tone, title }) => findings.some((f) => f.severity === severity) && (
        <Note key={severity} tone={tone} title={title}>
          <ul class="project-findings plain">
            {findings.filter((f) => f.severity === severity).map(({ path, message }, i) => (
              <li key={i}>{path && <><code>{path}</code>{" "}</>}<Prose text={message} /></li>
            ))}
          </ul>
        </Note>
      ))}
    </>
  );
}
