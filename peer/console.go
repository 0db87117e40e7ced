package peer

import (
	"net/http"

	"github.com/rundigitalplatform/rookery/peer/admin"
	"github.com/rundigitalplatform/rookery/peer/caller"
)

// consoleRoutes answers the routes that the console needs beside the Kubernetes API, and leaves the rest to own.
func consoleRoutes(p *Peer, own *admin.Server) http.Handler {
	mux, as := http.NewServeMux(), caller.New(p.api)
	mux.Handle("/", own.Handler())
	_ = as

	// What administrators see of the cluster, for one namespace; updates.

	// Compose projects.

	// Volumes and backups.

	// Machines, Sources and alerts.

	return mux
}
