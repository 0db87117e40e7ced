// Package reach decides on which nodes a peer uses the endpoints of a Service. The rules of Services, the Ingress
// proxy and DNS share it.
package reach

import discoveryv1 "k8s.io/api/discovery/v1"

// Nodes returns whether a node's endpoints are used, for the Service with these slices. Those of a dead node never
// are. Those of an unreached node are only if no ready endpoint would be left: a lossy link is better than none.
// A nil reached means that all nodes are.
func Nodes(of []*discoveryv1.EndpointSlice, alive, reached func(node string) bool) func(node string) bool {
	if reached == nil {
		return alive
	}
	both := func(node string) bool { return alive(node) && reached(node) }
	for _, slice := range of {
		for _, e := range slice.Endpoints {
			if ready := e.Conditions.Ready; (ready == nil || *ready) && (e.NodeName == nil || both(*e.NodeName)) {
				return both
			}
		}
	}
	return alive
}
