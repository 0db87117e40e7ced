import { GitBranch, Plus } from "lucide-preact";
import { url } from "../../api/client";
import { useRights } from "../../api/rights";
import { useList } from "../../api/watch";
import { namespace } from "../../frame/place";
import { byText } from "../../model/format";
import { ButtonLink } from "../../ui/button";
import { Ago, StateMark } from "../../ui/marks";
import { Await, Empty, Prose } from "../../ui/notes";
import { Card, PageHeader } from "../../ui/page";
import { Name, Table } from "../../ui/table";
import { SourceActions } from "./actions";
import { originOf, sources, sourceState, type Source } from "./model";

const titleOf = ({ metadata }: Source) => `${metadata.namespace ?? ""}/${metadata.name}`;

export function Sources() {
  const live = useList(sources, namespace.value);
  const add = useRights(namespace.value).may("create", sources) &&
    <ButtonLink look="primary" icon={Plus} href="#/deploy/git">Follow a repository</ButtonLink>;
  const empty = (
    <Empty icon={GitBranch} title={namespace.value ? `No sources in ${namespace.value}` : "No sources"} action={add}>
      A source is a Git repository that the site follows. Each commit is applied and watched,
      and undone with its data if it fails.
    </Empty>
  );
  return (
    <>
      <PageHeader title="Sources" actions={!!live.value?.length && add} />
      <Card flush>
        <Await live={live}>
          {(all) => (
            <Table label="Sources"
              rows={all.toSorted((a, b) => byText(titleOf(a), titleOf(b)))} rowKey={titleOf} empty={empty} columns={[
              {
                title: "Source", sort: titleOf,
                cell: ({ metadata: { namespace = "", name } }) =>
                  <Name href={url`#/source/${namespace}/${name}`} sub={namespace}>{name}</Name>,
              },
              { title: "State", sort: (source) => sourceState(source).text, cell: (source) => <Condition source={source} /> },
              { title: "Revision", cell: (source) => <Current source={source} /> },
              { title: "Origin", minor: true, cell: (source) => <span class="soft source-origin">{originOf(source)}</span> },
              { title: "", cell: (source) => <SourceActions source={source} inRow /> },
            ]} />
          )}
        </Await>
      </Card>
    </>
  );
}

function Condition({ source }: { source: Source }) {
  const state = sourceState(source);
  const why = state.tone !== "good" && <p class="soft small source-why"><Prose text={state.detail ?? ""} /></p>;
  return <><StateMark state={state} />{why}</>;
}

function Current({ source }: { source: Source }) {
  const current = source.status?.current;
  if (!current) return <span class="soft">–</span>;
  return <Name sub={<>applied <Ago time={current.applied} /></>}><span class="mono">{current.name}</span></Name>;
}
