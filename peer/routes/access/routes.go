package access

import (
	"net/http"
	"slices"
	"strings"
)

// callers says who may use a route.
type callers uint8

const (
	admins callers = 1 << iota // who have the rights of cluster-admin in the whole cluster
	peers                      // by their certificates; no witness
	anyone                     // the handler asks for a token
	users                      // whom the API knows, administrators too; the handler acts with their rights

	both = admins | peers
)

// route is a rule for the requests that match a pattern of [http.ServeMux].
type route struct {
	pattern string
	callers callers
	// audited: it changes something, or hands out secrets or data. What peers keep asking each other by themselves is
	// not: an idle cluster writes nothing.
	audited bool
}

// onlyLooks tells a request that changes nothing, and gets no secrets and no data but logs.
func (rt route) onlyLooks(r *http.Request) bool {
	return r.Method == http.MethodGet && (!rt.audited || strings.HasSuffix(rt.pattern, "/crashes") || strings.HasSuffix(rt.pattern, "/log"))
}

const (
	v1             = "/rookery/v1/"
	inNamespace    = v1 + "namespaces/{namespace}/"
	audited, quiet = true, false
)

// routes are all that the peer port answers beside the Kubernetes API and the console's files. A test fails for a
// handler that has no row here.
func routes() []route {
	return slices.Concat(commandRoutes(), viewRoutes(), consoleRoutes(), peerRoutes(), agentRoutes())
}

// commandRoutes change something, or hand out secrets or data.
func commandRoutes() []route {
	return []route{
		// Credentials and keys.
		{v1 + "join", anyone, audited},
		{"GET " + v1 + "backup", admins, audited},
		{"GET " + v1 + "backup/blobs/{digest}", admins, audited},
		{"GET " + v1 + "tokens", admins, quiet}, // without their secrets
		{"POST " + v1 + "tokens", admins, audited},
		{"DELETE " + v1 + "tokens/{id}", admins, audited},
		{"GET " + v1 + "rotations/{key}", admins, quiet},
		{"POST " + v1 + "rotations/{key}", admins, audited},
		{"GET " + v1 + "users", admins, quiet}, // without their hashes
		{"POST " + v1 + "users", admins, audited},
		{"DELETE " + v1 + "users/{name}", admins, audited},
		{"PUT " + v1 + "users/{name}/password", admins, audited},
		{"POST " + v1 + "users/{name}/grant", admins, audited},
		{"POST " + v1 + "users/{name}/revoke", admins, audited},
		{v1 + "keys", peers, audited},
		{v1 + "authorities", peers, audited},

		// Docker's API. Each of its requests to the Kubernetes API is in the log too.
		{v1 + "docker/", users, audited},

		// Where peers may, one passes a command on.
		{"DELETE " + v1 + "peers/{name}", admins, audited},
		{"PUT " + v1 + "network/backend/{kind}", admins, audited},
		{"DELETE " + v1 + "rehearsal", admins, audited},
		{"POST " + v1 + "scrub", admins, audited},
		{"DELETE " + v1 + "kept/{id}", admins, audited},
		{"POST " + v1 + "trial", admins, audited},
		{v1 + "debug/pprof/{name}", admins, audited},
		{"POST " + v1 + "images", both, audited},
		{"POST " + v1 + "site/pulls", both, audited},
		{"POST " + v1 + "site/removals", both, audited},
		{"POST " + v1 + "bundles/{peer}/{step}", both, audited},
		{"GET " + v1 + "bundles/{peer}/layers/{digest}", both, audited},
		{"GET " + v1 + "archives/{volume}", both, audited},
		{"PUT " + v1 + "archives/{volume}", both, audited},
		{"POST " + v1 + "pools/{peer}/{name}", both, audited},
		{"GET " + v1 + "mounts/{namespace}/{name}", both, audited},
		{"POST " + v1 + "restic/repository", admins, audited},
		{"POST " + v1 + "restic/snapshots", both, audited},
		{"POST " + v1 + "restic/restores", both, audited},
		{"GET " + v1 + "crashes", both, audited}, // the last lines of logs
		{"GET " + v1 + "crashes/self", both, audited},
		{"GET " + v1 + "diagnoses/{peer}", both, audited},
		{"POST " + v1 + "alerts/test", both, audited},
		{"POST " + v1 + "alerts/test/self", both, audited},
	}
}

// viewRoutes show the cluster's state.
func viewRoutes() []route {
	return []route{
		{"GET " + v1 + "status", both, quiet},
		{"GET " + v1 + "peers", both, quiet},
		{"GET " + v1 + "images", both, quiet},
		{"GET " + v1 + "volumes", both, quiet},
		{"GET " + v1 + "pools", both, quiet},
		{"GET " + v1 + "kept", both, quiet},
		{"GET " + v1 + "promotions/{volume}", both, quiet},
		{"GET " + v1 + "usage", both, quiet},
		{"GET " + v1 + "usage/self", both, quiet},
		{"GET " + v1 + "answers", both, quiet},
		{"GET " + v1 + "alerts", both, quiet},
		{"GET " + v1 + "alerts/self", both, quiet},
		{"GET " + v1 + "net/services/{namespace}/{name}", both, quiet},
		{"GET " + v1 + "net/check", both, quiet},
		{"GET " + v1 + "net/check/self", both, quiet},
		{"GET " + v1 + "problems/history", both, quiet},
		{"GET " + v1 + "problems/history/own", both, quiet},
	}
}

// peerRoutes are protocols between peers.
func peerRoutes() []route {
	return []route{
		{v1 + "lease", peers, quiet},
		{"GET " + v1 + "stopping", peers, quiet},
		{"POST " + v1 + "backup-schedule/probe", peers, quiet},
		{"POST " + v1 + "settings/check", peers, quiet},
		{v1 + "backup-files/{to}", peers, quiet}, // a user's request is in the log where it came in
		{"POST " + v1 + "alerts/exchange", both, quiet},
		{"POST " + v1 + "alerts/relay", both, quiet},
		{"POST " + v1 + "problems/report", both, quiet},
		{"POST " + v1 + "problems/look", both, quiet},
		{"PUT " + v1 + "problems/verdict", both, quiet},
		{"POST " + v1 + "problems/farewell", both, quiet},
		{"POST " + v1 + "site/survey", both, quiet},
		{"POST " + v1 + "compose/directory", peers, audited},
		{"GET " + v1 + "sources/directories/", peers, quiet}, // at each interval of a Source
		{"POST " + v1 + "exchange/offers", peers, quiet},
		{"GET " + v1 + "exchange/turns", peers, quiet},
		{"GET " + v1 + "exchange/layers/{digest}", peers, audited},
		{"GET " + v1 + "files/{namespace}/{name}", peers, quiet}, // polls; a user's request is in the log where it came in
		{v1 + "files/{namespace}/{name}", peers, audited},
		{"GET " + v1 + "kept-files/{name}", peers, quiet}, // a user's request is in the log where it came in
		{"GET " + v1 + "volumes/room", peers, quiet},
		{"POST " + v1 + "volumes/commit", peers, quiet},
		{"POST " + v1 + "volumes/started", peers, quiet},
		{"POST " + v1 + "volumes/heads", peers, quiet},
		{"POST " + v1 + "volumes/admit", peers, quiet},
		{"POST " + v1 + "volumes/inventory", peers, quiet},
		{"POST " + v1 + "volumes/capture", peers, quiet}, // the Checkpoint is in the log
		{"POST " + v1 + "volumes/scrub", peers, quiet},
		{"POST " + v1 + "volumes/vacate", peers, quiet},
		{"POST " + v1 + "volumes/blocks", peers, quiet},
		{"POST " + v1 + "volumes/journal", peers, quiet},
		{"POST " + v1 + "volumes/discard", peers, audited},
		{"GET " + v1 + "volumes/{name}/snapshots", peers, quiet},
		{"POST " + v1 + "volumes/{name}/snapshots", peers, quiet}, // replication, every few seconds
		{"POST " + v1 + "volumes/{name}/part", peers, quiet},
		{"POST " + v1 + "volumes/{name}/clone/{from}/{snapshot}", peers, audited},
		{"POST " + v1 + "volumes/{name}/move/{peer}", peers, audited},
	}
}

// agentRoutes lead to this peer's pods. The API of the peer that asks has authorized the user.
func agentRoutes() []route {
	all := []route{{"/usage/", peers, quiet}, {"/agent/", peers, quiet}}
	for _, stream := range []string{"/containerLogs/", "/exec/", "/attach/", "/portForward/"} {
		all = append(all, route{stream, peers, audited}, route{"/agent" + stream, peers, audited})
	}
	return append(all, route{"/agent/logs/", peers, audited})
}
