// ConfigMaps and Secrets: #/config, #/config/NAMESPACE/KIND/NAME[/yaml], and #/config/-/KIND for a new one.

import type { PageProps } from "../../frame/routes";
import { lazy } from "../../ui/lazy";
import { ConfigList } from "./list";
import "./config.css";

const One = lazy(async () => (await import("./one")).OneConfig);
const New = lazy(async () => (await import("./create")).NewConfig);

export function Config({ parts: [namespace = "", kind, name, tab] }: PageProps) {
  if (kind !== "ConfigMap" && kind !== "Secret") return <ConfigList />;
  return name ? <One kind={kind} namespace={namespace} name={name} tab={tab} /> : <New kind={kind} />;
}
