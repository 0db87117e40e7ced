// What goes when an application is deleted.

import type { Autoscaler, Claim, HTTPRoute, Ingress, Stored } from "../../api/kinds";
import type { Application, Workload } from "../../model/applications";
import { borrowersOf } from "../../model/volumes";
import { backendsOf, ordinalOf, ownedBy, usesClaim } from "./family";

export const isCount = (text: string) => /^\d{1,6}$/.test(text.trim());

/** Whether deleting a workload deletes the claims of its templates. */
export const deletingDeletes = (object: Workload) =>
  object.kind === "StatefulSet" && !!object.spec?.volumeClaimTemplates?.length &&
  object.spec.persistentVolumeClaimRetentionPolicy?.whenDeleted === "Delete";

export interface Companion {
  object: Stored;
  /** It goes whatever the user says, is theirs to choose, or stays since something else uses it. */
  fate: "goes" | "chosen" | "stays";
  /** Why it goes or stays. */
  why?: string;
}

/** The objects of the application's namespace. */
export interface Neighbours {
  applications: readonly Application[];
  ways: readonly (Ingress | HTTPRoute)[];
  claims: readonly Claim[];
  autoscalers: readonly Autoscaler[];
}

/** The Ingresses, HTTPRoutes, Services, autoscalers and claims of an application, with what may become of each. */
export function companionsOf(app: Application, { applications, ways, claims, autoscalers }: Neighbours): Companion[] {
  const others = applications.filter(({ object }) => object.metadata.uid !== app.object.metadata.uid);
  const decide = (object: Stored, user: string | false | undefined): Companion => {
    if ([app.object, ...app.children, ...app.pods].some((owner) => ownedBy(object, owner))) {
      return { object, fate: "goes", why: "It belongs to the workload or its pod." };
    }
    return user ? { object, fate: "stays", why: `It is also used by ${user}.` } : { object, fate: "chosen" };
  };
  const serving = (service: string) => others.find((o) => o.services.some((s) => s.metadata.name === service))?.name;
  const own = app.services.map((service) => service.metadata.name);
  const leading = ways.filter((way) => backendsOf(way).some((name) => own.includes(name))).map((way) => {
    const foreign = backendsOf(way).find((name) => !own.includes(name) || serving(name));
    return { way, user: foreign !== undefined && (serving(foreign) ?? "another backend") };
  });
  const shared = (service: string) => {
    const way = leading.find((l) => l.user && backendsOf(l.way).includes(service))?.way;
    return way && `the ${way.kind ?? ""} ${way.metadata.name}`;
  };
  const taken = deletingDeletes(app.object);
  const ofClaim = (claim: Claim): Companion => (taken && ordinalOf(app, claim.metadata.name) !== undefined
    ? { object: claim, fate: "goes", why: "The StatefulSet's claim retention policy deletes it." }
    : decide(claim, others.find((other) => usesClaim(other, claim.metadata.name))?.name ?? borrowersOf(claim)[0]));
  const scaling = ({ spec }: Autoscaler) => spec?.scaleTargetRef.kind === app.kind && spec.scaleTargetRef.name === app.name;
  return [
    ...leading.map(({ way, user }) => decide(way, user)),
    ...app.services.map((service) => decide(service, serving(service.metadata.name) ?? shared(service.metadata.name))),
    ...autoscalers.filter(scaling).map((autoscaler) => decide(autoscaler, false)),
    ...claims.filter((c) => usesClaim(app, c.metadata.name) || app.pods.some((pod) => ownedBy(c, pod))).map(ofClaim),
  ];
}
