// The ways to deploy: #/deploy, and #/deploy/WAY.

import { ArrowRight, Box, FileCode, GitBranch, Layers, type LucideIcon } from "lucide-preact";
import type { ComponentChildren } from "preact";
import { useRef } from "preact/hooks";
import * as kinds from "../../api/kinds";
import { useRights, type Rights } from "../../api/rights";
import { namespace } from "../../frame/place";
import type { PageProps } from "../../frame/routes";
import { lazy } from "../../ui/lazy";
import { Loading } from "../../ui/notes";
import { PageHeader } from "../../ui/page";
import { ProjectsDown } from "./down";
import { NotAllowed } from "./section";
import "./deploy.css";

interface Way {
  route: string;
  /** It follows "Deploy". */
  title: string;
  label: string;
  icon: LucideIcon;
  about: string;
  sample: string;
  page: (props: object) => ComponentChildren;
  allowed: (rights: Rights) => boolean;
}

const deploys = (rights: Rights) => rights.may("create", kinds.deployments);

const ways: Way[] = [
  {
    route: "image", title: "an image", label: "An image", icon: Box, allowed: deploys,
    about: "One container, with its ports, variables and volumes.",
    sample: "image   nginx:1.27\nport    80\nhost    www.home.arpa",
    page: lazy(async () => (await import("./image")).FromImage),
  },
  {
    route: "compose", title: "a Compose file", label: "A Compose file", icon: Layers, allowed: deploys,
    about: "Several services that belong together, as Docker Compose runs them.",
    sample: "services:\n  web: {image: wordpress}\n  db: {image: mariadb}",
    page: lazy(async () => (await import("./compose")).FromCompose),
  },
  {
    route: "manifest", title: "a manifest", label: "A manifest", icon: FileCode,
    allowed: (rights) => [kinds.deployments, kinds.configMaps, kinds.jobs].some((kind) => rights.may("patch", kind)),
    about: "Any Kubernetes objects, as YAML or JSON.",
    sample: "apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: web}",
    page: lazy(async () => (await import("./manifest")).FromManifest),
  },
  {
    route: "git", title: "from Git", label: "A Git repository", icon: GitBranch,
    allowed: (rights) => rights.may("create", kinds.sources),
    about: "The site follows its commits, and takes back an update that fails.",
    sample: "git.example.org/site.git\n├ shop/compose.yaml\n└ wiki/kustomization.yaml",
    page: lazy(async () => (await import("./git")).FromGit),
  },
];

export function Deploy({ parts: [route] }: PageProps) {
  const rights = useRights(namespace.value);
  const way = ways.find((w) => w.route === route);
  const offered = (way ? [way] : ways).filter((w) => w.allowed(rights));
  // An open form has a namespace of its own, and keeps what was typed when another is chosen at the top.
  const open = useRef<Way>(undefined);
  if (offered.length > 0 || open.current !== way) open.current = offered.length > 0 ? way : undefined;
  const body = () => {
    if (way && open.current) return <way.page key={route} />;
    if (!rights.known) return <Loading />;
    if (offered.length > 0) return <><Ways ways={offered} /><div class="deploy-form"><ProjectsDown /></div></>;
    return (
      <NotAllowed>
        It takes the role {route === "git" ? "admin" : "edit"} in {namespace.value || "a namespace"}. Ask an administrator,
        or choose another namespace at the top.
      </NotAllowed>
    );
  };
  return (
    <>
      {way
        ? <PageHeader title={`Deploy ${way.title}`} above={[["Deploy", "#/deploy"]]}>{way.about}</PageHeader>
        : <PageHeader title="Deploy">What do you have?</PageHeader>}
      {body()}
    </>
  );
}

function Ways({ ways: offered }: { ways: Way[] }) {
  return (
    <ul class="deploy-ways plain">
      {offered.map(({ route, label, icon: Icon, about, sample }) => (
        <li key={route}>
          <a class="card deploy-way" href={`#/deploy/${route}`}>
            <span class="deploy-way-icon"><Icon size={20} aria-hidden /></span>
            <span><strong>{label}</strong><span class="soft">{about}</span></span>
            <ArrowRight size={16} aria-hidden />
            <pre aria-hidden>{sample}</pre>
          </a>
        </li>
      ))}
    </ul>
  );
}
