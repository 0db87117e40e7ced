// Package rollout decides how a new version of a Deployment gets its connections: a share at a time
// (canary), or all at once when it is ready (blue/green); and when it is taken back.
//
// Kubernetes' own Deployment controller makes the ReplicaSets and scales them. During an update it is held by
// what it reads: [View]. [Plan] says what else is to be done; all that it has to remember is in an annotation of
// the new ReplicaSet ([Mark]), so that any leader goes on. Every peer divides the connections of Services by
// the same annotations: [Shares]. [Report] and [Gauge] say what users and autoscalers see meanwhile.
//
// Everything here is a pure function. Package controller calls them on the leader, package peer on every peer,
// and the verbs of `kubectl rollout`.
package rollout
