// The addresses of the tabs, and those tabs whose code is fetched when they are opened.

import { url } from "../../api/client";
import type { Application } from "../../model/applications";
import { lazy } from "../../ui/lazy";

export const tabOf = ({ namespace, kind, name }: Application, ...parts: (string | number)[]) =>
  [url`#/app/${namespace}/${kind}/${name}`, ...parts.map((part) => url`${part}`)].join("/");

export const Logs = lazy(async () => (await import("../logs/logs")).Logs);
export const Points = lazy(async () => (await import("../volumes/points")).PointsTab);
export const Settings = lazy(async () => (await import("./settings")).Settings);
export const Versions = lazy(async () => (await import("./versions")).Versions);
export const Yaml = lazy(async () => (await import("./yaml")).Yaml);
