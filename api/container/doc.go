// Package container derives Docker's containers from Kubernetes' objects. It is pure.
//
// A [Workload] is a Deployment, a DaemonSet, a Job or the pod of a `compose run`, with its [Description] and its pods. Each
// of its services has one [Container] for each replica, also while that has no pod. `rookery compose` and Docker's API both
// show these, so they agree on names, IDs, states and ports. [Progress] decides whether a container meets a dependency,
// for them, the leader and the node agent.
//
// Start with container.go.
package container
