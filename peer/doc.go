// Package peer assembles the daemon. It only connects the parts: each feature is a type in another package.
//
// A peer is made in three steps. [New] makes the store, gossip and the API. The pod network, the volumes and the agent
// follow once the cluster has given this peer its range of pod addresses. The Services, the status and the HTTP server
// follow once that network is up.
//
// peer/routes guards /rookery/v1 and has many of its handlers, and peer/power handles reboots and power cuts. The other
// subpackages connect one feature to the running peer, as peer/volumes and peer/sitesettings do.
//
// Start with run.go, which has the order in which the parts start and stop. lead.go has what the leader runs, and
// machine.go the interfaces through which the parts reach sockets, containers, disks and packet rules.
package peer
