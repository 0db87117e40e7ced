package peer

import (
	"net/http"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/dockerwire"
	"github.com/rundigitalplatform/rookery/peer/power/switchoff"
	"github.com/rundigitalplatform/rookery/peer/routes/access"
	"github.com/rundigitalplatform/rookery/peer/routes/caller"
	"github.com/rundigitalplatform/rookery/peer/routes/consoleapi"
	"github.com/rundigitalplatform/rookery/peer/routes/users"
	"github.com/rundigitalplatform/rookery/volume/mounts"
)

// consoleRoutes answers the routes that the console needs beside the Kubernetes API, and leaves the rest to own.
func consoleRoutes(p *Peer, own *adminapi.Server, off switchoff.Site) http.Handler {
	mux, as := http.NewServeMux(), caller.New(p.api)
	mux.Handle("/", own.Handler())

	// What administrators see of the cluster, for one namespace; updates.
	consoleapi.NewNamespaced(as, consoleapi.Cluster{
		Problems: p.monitor.Status, History: p.monitor.History, Usage: own.Usage, Crashes: own.Crashes,
		Volumes: own.Volumes.List, Namespaces: p.api.Informers().Core().V1().Namespaces().Lister(),
	}).Register(mux)
	consoleapi.NewUpdates(as).Register(mux)

	// Compose projects.
	mux.Handle(dockerwire.Prefix, p.docker)
	newErrands(p, as).Register(mux)
	consoleapi.RegisterServices(mux, as)
	consoleapi.Stopped{Allowed: as.Allowed, Nodes: p.api.Informers().Core().V1().Nodes().Lister(), Do: p.remote.Do}.Register(mux)

	// Volumes and backups.
	p.operations.routes.Register(mux)
	p.backupSite.Register(mux)
	rehearsalRoutes(p).Register(mux)
	p.volumes.Mounts.Register(mux, mounts.Access{Allowed: as.Allowed, IsAdmin: access.IsAdmin})

	// Machines, Sources and alerts.
	consoleapi.NewMaintenance(as, own.Volumes.List).Register(mux)
	off.Register(mux)
	consoleapi.RegisterSources(mux, as)

	users.Register(mux, as, p.api, users.Site{Peers: p.roster.Consoles, Names: func() ([]string, error) { return siteNames(p) }})
	if p.settings != nil {
		p.settings.Register(mux)
	}

	return mux
}
