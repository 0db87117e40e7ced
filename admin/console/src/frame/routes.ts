// The pages, by the first part of their address, and the navigation that leads to them.

import {
  Bell, Boxes, Database, FileCog, GitBranch, Globe, KeyRound, LayoutDashboard, Package, Rocket, Server, Shapes,
  TriangleAlert, type LucideIcon,
} from "lucide-preact";
import { h, type ComponentChildren } from "preact";
import * as kinds from "../api/kinds";
import type { Rights } from "../api/rights";
import { user } from "../api/session";
import { Applications } from "../pages/applications";
import { Overview } from "../pages/overview";
import { lazy } from "../ui/lazy";

/** What a page gets: the parts of the address after its own. It is made anew when one that names its object changes. */
export interface PageProps {
  parts: string[];
}

interface Route {
  page: (props: PageProps) => ComponentChildren;
  /** The entry of the navigation that it is under, if that is another. */
  under?: string;
  /** How many parts name its object. */
  depth?: number;
}

const deploy = lazy<PageProps>(async () => (await import("../pages/deploy")).Deploy);
const machines = lazy(async () => (await import("../pages/machines")).Machines);

export const routes = new Map<string, Route>(Object.entries({
  "": { page: Overview },
  problems: { page: lazy(async () => (await import("../pages/problems")).Problems) },
  apps: { page: Applications },
  app: { page: lazy(async () => (await import("../pages/app")).App), under: "apps", depth: 3 },
  project: { page: lazy(async () => (await import("../pages/project")).Project), under: "apps", depth: 2 },
  logs: { page: lazy(async () => (await import("../pages/logs")).PodLogs), under: "apps", depth: 2 },
  shell: { page: lazy(async () => (await import("../pages/shell")).Shell), under: "apps", depth: 2 },
  deploy: { page: deploy },
  volumes: { page: lazy(async () => (await import("../pages/volumes")).Volumes) },
  volume: { page: lazy(async () => (await import("../pages/volumes")).Volume), under: "volumes", depth: 2 },
  kept: { page: lazy(async () => (await import("../pages/volumes")).KeptFiles), under: "volumes", depth: 1 },
  config: { page: lazy(async () => (await import("../pages/config")).Config), depth: 3 },
  objects: { page: lazy(async () => (await import("../pages/objects")).Objects) },
  object: { page: lazy(async () => (await import("../pages/objects")).OneObject), under: "objects", depth: 3 },
  machines: { page: machines },
  machine: { page: lazy(async () => (await import("../pages/machines")).Machine), under: "machines", depth: 1 },
  images: { page: lazy(async () => (await import("../pages/images")).Images) },
  sources: { page: lazy(async () => (await import("../pages/sources")).Sources) },
  source: { page: lazy(async () => (await import("../pages/sources")).Source), under: "sources", depth: 2 },
  settings: { page: lazy(async () => (await import("../pages/settings")).Settings) },
  alerts: { page: lazy(async () => (await import("../pages/alerts")).Alerts) },
  users: { page: lazy(async () => (await import("../pages/users")).Users) },
  // Addresses of earlier versions.
  peers: { page: machines, under: "machines" },
  apply: { page: () => h(deploy, { parts: ["manifest"] }), under: "deploy" },
}));

export interface Entry {
  route: string;
  label: string;
  icon: LucideIcon;
  /** Whether it is offered, by the rights in the chosen namespace and in the whole cluster. */
  offered?: (here: Rights, cluster: Rights) => boolean;
}

export const navigation: { title?: string; entries: Entry[] }[] = [
  {
    entries: [
      { route: "", label: "Overview", icon: LayoutDashboard },
      { route: "problems", label: "Problems", icon: TriangleAlert },
    ],
  },
  {
    title: "Run",
    entries: [
      { route: "apps", label: "Applications", icon: Boxes },
      { route: "deploy", label: "Deploy", icon: Rocket, offered: (here) => here.may("create", kinds.deployments) },
      { route: "sources", label: "Sources", icon: GitBranch, offered: (here) => here.may("list", kinds.sources) },
      { route: "images", label: "Images", icon: Package, offered: (here) => here.admin },
    ],
  },
  {
    title: "Data",
    entries: [
      { route: "volumes", label: "Volumes", icon: Database, offered: (here) => here.may("list", kinds.claims) },
      { route: "config", label: "Configuration", icon: FileCog, offered: (here) => here.may("list", kinds.configMaps) },
      { route: "objects", label: "All objects", icon: Shapes },
    ],
  },
  {
    title: "Site",
    entries: [
      { route: "machines", label: "Machines", icon: Server, offered: (_, cluster) => cluster.may("list", kinds.nodes) },
      { route: "settings", label: "Site settings", icon: Globe, offered: (here) => here.admin },
      { route: "alerts", label: "Alerts", icon: Bell, offered: (here) => here.admin },
      { route: "users", label: "Users", icon: KeyRound, offered: (here) => here.admin },
      { route: "users", label: "Your account", icon: KeyRound, offered: (here) => !here.admin && user.value?.kind === "session" },
    ],
  },
];
