import { Lock } from "lucide-preact";
import type { ComponentChildren } from "preact";
import { Empty } from "../../ui/notes";
import "./deploy.css";

/** A part of a long form: what it is about, beside its fields. */
export function Section({ title, about, children }: { title: string; about?: string; children: ComponentChildren }) {
  return (
    <div class="deploy-section" role="group" aria-label={title}>
      <div><h2>{title}</h2>{about && <p class="soft small">{about}</p>}</div>
      <div class="stack">{children}</div>
    </div>
  );
}

export function NotAllowed({ children }: { children: ComponentChildren }) {
  return <Empty icon={Lock} title="Your role does not allow this">{children}</Empty>;
}
