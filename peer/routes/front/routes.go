package front

import (
	"net/http"
	"strings"

	"github.com/rundigitalplatform/rookery/admin/console"
	"github.com/rundigitalplatform/rookery/apps/delivery/supervise"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/authorities"
	keyexchange "github.com/rundigitalplatform/rookery/cluster/keyring/exchange"
	"github.com/rundigitalplatform/rookery/control/apiserver"
	"github.com/rundigitalplatform/rookery/node/fence/lease"
	"github.com/rundigitalplatform/rookery/node/images/exchange"
	"github.com/rundigitalplatform/rookery/peer/routes/access"
	"github.com/rundigitalplatform/rookery/volume/copies"
)

// Routes are those who answer on the peer port. All fields are required.
type Routes struct {
	Guard   access.Config // of all but API and Console
	API     http.Handler  // Kubernetes', which authenticates by itself
	Console http.Handler
	Agent   http.Handler // logs, exec, usage
	// These are under /rookery/, where each route needs a row in package access. Admin has what the others leave.
	Join, Copies, Images, Keys, Authorities, Lease, Sources, Admin http.Handler
}

// Handler divides the port's HTTP among who answers it. It is no ServeMux, which would redirect paths that it thinks
// unclean; the API has its own view of them.
func (to Routes) Handler() http.Handler {
	own, agent := access.Guard(to.Guard, http.HandlerFunc(to.serveOwn)), access.Guard(to.Guard, to.Agent)
	// The node proxy leads to the agent, and nowhere else.
	proxied := access.Guard(to.Guard, http.StripPrefix(apiserver.AgentPath, to.Agent))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if console.Asked(r) {
			http.Redirect(w, r, console.Path, http.StatusFound)
			return
		}
		switch first, _, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/"); first {
		case "rookery":
			own.ServeHTTP(w, r)
		case strings.Trim(console.Path, "/"):
			to.Console.ServeHTTP(w, r)
		case "containerLogs", "exec", "attach", "portForward", "usage":
			agent.ServeHTTP(w, r)
		case strings.TrimPrefix(apiserver.AgentPath, "/"):
			proxied.ServeHTTP(w, r)
		default:
			to.API.ServeHTTP(w, r)
		}
	})
}

// serveOwn answers /rookery/ to those whom package access lets in.
func (to Routes) serveOwn(w http.ResponseWriter, r *http.Request) {
	switch path := r.URL.Path; {
	case path == cluster.JoinPath:
		to.Join.ServeHTTP(w, r)
	case strings.HasPrefix(path, copies.Prefix):
		to.Copies.ServeHTTP(w, r)
	case strings.HasPrefix(path, exchange.Prefix):
		to.Images.ServeHTTP(w, r)
	case strings.HasPrefix(path, supervise.DirectoryPath):
		to.Sources.ServeHTTP(w, r)
	case path == keyexchange.Path:
		to.Keys.ServeHTTP(w, r)
	case path == authorities.Path:
		to.Authorities.ServeHTTP(w, r)
	case path == lease.Path:
		to.Lease.ServeHTTP(w, r)
	default:
		to.Admin.ServeHTTP(w, r)
	}
}
