// Package scheduler binds pods to peers, on the leader only.
//
// It is Kubernetes' scheduler with its default plugins, as a library. Ours are
// the settings for a handful of machines: replicas spread evenly over peers
// even when they ask for no resources, and a pod that found no place is tried
// again within a second. Pods that share a replicated volume are put on one peer,
// and pods start where their volumes are ([place]). No pod joins a ResourceClaim
// from which it would be evicted ([taintedClaims]). A peer under resource
// pressure is the last choice ([pressure]).
//
// Finished pods are hidden from it ([withoutFinished]).
//
// It exists only while pods wait for a peer ([demand]): idle, it would wake three times a second.
//
// package peer calls [Run] for each term of leadership.
package scheduler
