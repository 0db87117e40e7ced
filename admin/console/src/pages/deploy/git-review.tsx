// What a new Source would create and be allowed, and the confirmation that adds it.

import { ArrowLeft } from "lucide-preact";
import { useLayoutEffect } from "preact/hooks";
import { post, url } from "../../api/client";
import * as kinds from "../../api/kinds";
import { useRights } from "../../api/rights";
import { useNamespaces } from "../../frame/namespaces";
import { go } from "../../frame/place";
import { Button } from "../../ui/button";
import { Form } from "../../ui/form";
import { Empty, Note } from "../../ui/notes";
import { Card, Facts } from "../../ui/page";
import { toast } from "../../ui/toast";
import { ChangeRow } from "../project/changes";
import { Findings } from "../project/findings";
import { isRefused, type Finding } from "../project/work";
import { site, type Proposal, type requestOf } from "./repository";
import { reveal } from "./target";

export interface Reviewed {
  /** The namespace of the form. */
  asked: string;
  request: ReturnType<typeof requestOf>;
  proposal: Proposal;
  findings?: Finding[];
}

export function GitReview({ asked, request, proposal, findings, onBack }: Reviewed & { onBack: () => void }) {
  const { namespace, spec } = proposal, refused = isRefused({ findings }), rights = useRights(namespace);
  // Others cannot allow ports. If they need that, the dry run was refused.
  const allowPorts = useRights("").admin ? proposal.allowPorts : undefined;
  useLayoutEffect(() => { scrollTo(0, 0); }, []);
  const add = async () => {
    await post(url`/rookery/v1/namespaces/${namespace}/sources`, { ...request, spec, allowPorts });
    toast(`The Source ${request.name} is added.`);
    reveal(namespace);
    go(url`#/source/${namespace}/${request.name}`);
  };
  const buttons = (
    <div class="row end project-buttons">
      <Button icon={ArrowLeft} onClick={onBack}>Back</Button>
      <Button submit look={proposal.site ? "danger" : refused ? undefined : "primary"} disabled={!rights.may("create", kinds.sources)}>
        {refused ? "Add it anyway" : "Deploy"}{namespace === site && " with all rights"}
      </Button>
    </div>
  );
  return (
    <div class="deploy-form">
      <Form onSubmit={add} buttons={buttons}>
        {refused && <Findings findings={findings} />}
        <Grants asked={asked} name={request.name} {...proposal} allowPorts={allowPorts} />
        {!refused && <><Items {...proposal} /><Findings findings={findings} /></>}
      </Form>
    </div>
  );
}

function Grants({ asked, name, namespace, version, spec, allowPorts, copied, site: reasons }: Proposal & { asked: string; name: string }) {
  const exists = useNamespaces()?.includes(namespace), whole = namespace === site;
  const project = spec.variables?.COMPOSE_PROJECT_NAME, account = spec.serviceAccountName;
  return (
    <Card title={`The Source ${name}`}>
      {reasons && (
        <Note tone="warn" title="One namespace is not enough">
          It needs all rights for {reasons.slice(0, 5).join(", ")}{reasons.length > 5 && ` and ${reasons.length - 5} more`}.
        </Note>
      )}
      {copied && (
        <Note tone="idle" title={`Copied only once: ${copied.join(", ")}`}>
          Later commits do not change the copy. Mount what is only read with <code>:ro</code>: it then follows each commit,
          and if it is small it needs no further rights.
        </Note>
      )}
      {!whole && namespace !== asked && <Note tone={exists ? "warn" : "idle"}>The files belong in {namespace}, not in {asked}.</Note>}
      <Facts facts={[
        ["Commit", version && <><code>{version.name}</code> {version.message}</>],
        ["Namespace", !whole && `${namespace} (${exists ? "exists" : "new"})`],
        ["Project", project && `${project}, by the variable COMPOSE_PROJECT_NAME`],
        ["Rights", account ? `Those of the ServiceAccount ${account}` : whole ? "All in the cluster" : `The role admin in ${namespace}`],
        ["Ports to allow", allowPorts && `${allowPorts.replaceAll(",", ", ")} on every machine`],
      ]} />
      <p class="soft small">Whoever can push to the repository gets these rights.</p>
    </Card>
  );
}

const fates = { Create: "New", Update: "Changed", Delete: "Deleted" } as const;

function Items({ items = [], namespace: own }: Proposal) {
  return (
    <Card title="In the cluster" flush>
      {items.length === 0 && <Empty title="No object changes">The cluster runs what the files say.</Empty>}
      {items.map(({ kind, namespace = own, name, action, diff }, i) => (
        <ChangeRow key={i} name={namespace === own ? name : `${namespace}/${name}`} kind={kind} fate={fates[action]} open={false}>
          {() => <pre tabIndex={0}>{diff ?? "It is too large to be shown."}</pre>}
        </ChangeRow>
      ))}
    </Card>
  );
}
