// Package node is the agent of a peer: it does a kubelet's work for the pods that are bound to it. It keeps the peer's
// Node object, runs pods in a container engine, and reports their status. It talks to the API only through client-go,
// and writes no heartbeat, because gossip knows which peers are alive.
//
// Each pod has a worker, in which one goroutine owns the pod's state. node/plan decides the next step and node/status
// computes the status, both as pure functions. Tasks carry the steps out with node/images, node/mounts, node/spec and
// node/probe, and all other code reads the worker's snapshot. node/stream serves logs and exec, and node/eviction relieves a
// machine under pressure. node/fence stops pods that must not run twice when the peer is cut off. node/placement tells the
// leader and the commands whether a pod could run on a peer.
//
// Start with node/plan, and then read worker.go, step.go and task.go.
package node
