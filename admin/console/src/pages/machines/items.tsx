import type { ComponentChildren } from "preact";
import type { State } from "../../model/pods";
import { Badge } from "../../ui/marks";
import { Prose } from "../../ui/notes";
import "./machines.css";

export interface Item {
  key: string;
  name: ComponentChildren;
  state: State;
}

/** Pods or volumes, each with what becomes of it and why. It shows nothing if there are none. */
export function Items({ title, items }: { title: string; items: Item[] }) {
  if (items.length === 0) return null;
  return (
    <div class="stack tight">
      <h3>{title}</h3>
      <ul class="plain fates" aria-label={title} tabIndex={0}>
        {items.map(({ key, name, state: { text, tone, detail } }) => (
          <li key={key}>
            <span>{name}</span><Badge tone={tone}>{text}</Badge>
            {detail && <p class="soft small"><Prose text={detail} /></p>}
          </li>
        ))}
      </ul>
    </div>
  );
}
