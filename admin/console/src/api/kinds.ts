// The kinds of the Kubernetes API that the console knows by name, and where their objects are.

import type * as apps from "kubernetes-types/apps/v1";
import type * as autoscaling from "kubernetes-types/autoscaling/v2";
import type * as batch from "kubernetes-types/batch/v1";
import type * as core from "kubernetes-types/core/v1";
import type { ObjectMeta } from "kubernetes-types/meta/v1";
import type * as networking from "kubernetes-types/networking/v1";

/** Any object that the API has returned. `namespace` is absent from those of the whole cluster. */
export interface Stored {
  apiVersion?: string;
  kind?: string;
  metadata: ObjectMeta & { name: string; uid: string; resourceVersion: string; creationTimestamp: string };
}

export interface Kind<T extends Stored = Stored> {
  /** "" for the core group. */
  group: string;
  version: string;
  kind: string;
  resource: string;
  namespaced: boolean;
  /** Never set: it carries the type of the objects. */
  object?: T;
}

/** Declares a kind: `kind<Pod>("v1", "Pod", "pods")`. */
export function kind<T extends Stored>(apiVersion: string, name: string, resource: string, namespaced = true): Kind<T> {
  const at = apiVersion.indexOf("/");
  return { group: apiVersion.slice(0, Math.max(at, 0)), version: apiVersion.slice(at + 1), kind: name, resource, namespaced };
}

export const apiVersionOf = ({ group, version }: Kind) => (group ? `${group}/${version}` : version);

/** The path of a kind's objects in a namespace, or in all if it is empty; of one object; or of its subresource. */
export function pathOf(of: Kind, namespace = "", name = "", subresource = ""): string {
  const within = of.namespaced && namespace ? ["namespaces", namespace] : [];
  const parts = [of.group ? "apis" : "api", of.group, of.version, ...within, of.resource, name, subresource];
  return "/" + parts.filter(Boolean).map(encodeURIComponent).join("/");
}

export type Pod = core.Pod & Stored;
export type Node = core.Node & Stored;
export type Service = core.Service & Stored;
export type Claim = core.PersistentVolumeClaim & Stored;
export type ConfigMap = core.ConfigMap & Stored;
export type Secret = core.Secret & Stored;
export type Event = core.Event & Stored;
export type Deployment = apps.Deployment & Stored;
export type ReplicaSet = apps.ReplicaSet & Stored;
export type StatefulSet = apps.StatefulSet & Stored;
export type DaemonSet = apps.DaemonSet & Stored;
export type Job = batch.Job & Stored;
export type CronJob = batch.CronJob & Stored;
export type Ingress = networking.Ingress & Stored;
export type Autoscaler = autoscaling.HorizontalPodAutoscaler & Stored;

/** What the console reads of the Gateway API's. */
export interface HTTPRoute extends Stored {
  spec: {
    hostnames?: string[];
    rules?: { matches?: { path?: { type?: string; value?: string } }[]; backendRefs?: { name: string; namespace?: string }[] }[];
  };
}

export const namespaces = kind<core.Namespace & Stored>("v1", "Namespace", "namespaces", false);
export const nodes = kind<Node>("v1", "Node", "nodes", false);
export const pods = kind<Pod>("v1", "Pod", "pods");
export const services = kind<Service>("v1", "Service", "services");
export const claims = kind<Claim>("v1", "PersistentVolumeClaim", "persistentvolumeclaims");
export const configMaps = kind<ConfigMap>("v1", "ConfigMap", "configmaps");
export const secrets = kind<Secret>("v1", "Secret", "secrets");
export const events = kind<Event>("v1", "Event", "events");
export const deployments = kind<Deployment>("apps/v1", "Deployment", "deployments");
export const replicaSets = kind<ReplicaSet>("apps/v1", "ReplicaSet", "replicasets");
export const statefulSets = kind<StatefulSet>("apps/v1", "StatefulSet", "statefulsets");
export const daemonSets = kind<DaemonSet>("apps/v1", "DaemonSet", "daemonsets");
export const jobs = kind<Job>("batch/v1", "Job", "jobs");
export const cronJobs = kind<CronJob>("batch/v1", "CronJob", "cronjobs");
export const ingresses = kind<Ingress>("networking.k8s.io/v1", "Ingress", "ingresses");
export const httpRoutes = kind<HTTPRoute>("gateway.networking.k8s.io/v1", "HTTPRoute", "httproutes");
export const autoscalers = kind<Autoscaler>("autoscaling/v2", "HorizontalPodAutoscaler", "horizontalpodautoscalers");
export const sources = kind<Stored>("delivery.rookery.io/v1", "Source", "sources");

/** The kinds that are an application when nothing controls them. */
export const workloads = {
  Deployment: deployments, StatefulSet: statefulSets, DaemonSet: daemonSets, ReplicaSet: replicaSets,
  CronJob: cronJobs, Job: jobs, Pod: pods,
};
