// Any kind that the API serves: #/objects[/RESOURCE.GROUP] and #/object/NAMESPACE/RESOURCE.GROUP/NAME[/events].

import { Shapes } from "lucide-preact";
import type { ComponentChildren } from "preact";
import { idOf, useKinds, type Served } from "../../editor/discovery";
import type { PageProps } from "../../frame/routes";
import { ButtonLink } from "../../ui/button";
import { Await, Empty } from "../../ui/notes";
import { Kinds } from "./kinds";
import { List } from "./list";
import { Computed, One } from "./one";
import "./objects.css";

export function Objects({ parts: [id] }: PageProps) {
  return id ? <WithKind id={id}>{(kind) => <List key={id} kind={kind} />}</WithKind> : <Kinds />;
}

export function OneObject({ parts: [within = "", id = "", name = "", tab] }: PageProps) {
  const page = (kind: Served) => {
    const props = { kind, name, namespace: kind.namespaced ? within : "" };
    return kind.verbs.includes("watch") ? <One {...props} tab={tab} /> : <Computed {...props} />;
  };
  return name ? <WithKind id={id}>{page}</WithKind> : <Objects parts={[id]} />;
}

function WithKind({ id, children }: { id: string; children: (kind: Served) => ComponentChildren }) {
  return (
    <Await live={useKinds()}>
      {(all) => {
        const kind = all.find((one) => idOf(one) === id);
        return kind
          ? children(kind)
          : <Empty icon={Shapes} title={`The API does not serve ${id}`}
            action={<ButtonLink href="#/objects">All kinds</ButtonLink>} />;
      }}
    </Await>
  );
}
