// Package compose is the vocabulary of `rookery compose`: the labels on a project's objects, what a translation has to
// know of the site, and the plan that it makes. The packages below it do the work, in this order: load reads the files,
// survey asks the peers, translate makes the plan, and deploy carries it out. None of them runs in the daemon.
package compose

// Labels on the objects of a project.
const (
	// ProjectLabel is on every object, and has the name of the project's namespace.
	ProjectLabel = "compose.rookery.io/project"
	// ServiceLabel is on a workload and its pods, and has the name of the workload. It is their selector.
	ServiceLabel = "compose.rookery.io/service"
)

const (
	// GatewayAnnotation is on a project's Namespace, and names the peer whose programs its services reach at
	// host-gateway and [DockerBridge]. Without it, each reaches those of its own peer.
	GatewayAnnotation = "compose.rookery.io/host-gateway"
	// DockerBridge is the host on Docker's default network. Many files name it to reach a program there.
	DockerBridge = "172.17.0.1"
)
