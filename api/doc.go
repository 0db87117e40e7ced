// Package api holds the types, labels and annotations that several folders share. The API server is control/apiserver.
//
// Most packages here read or write one thing on a Kubernetes object: api/podoptions has Docker's options of a pod,
// api/published the ports that answer on every peer, and api/health the state of a workload. api/container derives
// Docker's containers from these. api/compose and api/delivery define Compose projects and Sources. The packages whose
// names end in "wire" define messages between programs.
//
// Start with api/podoptions.
package api
