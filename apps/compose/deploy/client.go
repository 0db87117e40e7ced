// Package deploy carries out the verbs of `rookery compose` against a cluster: it applies the plan of a project, waits
// for its containers, stops and removes them, and opens their logs and streams. It is an ordinary client of the API
// without flags or a terminal; what it has to say goes to a [Reporter].
//
// All that it needs to know of a project that is up stands on the project's objects, so only [Project.Up] and
// [Project.Run] need the Compose files. Each verb compares what is with what should be, and so finishes what an
// interrupted one has left.
package deploy

import (
	"fmt"
	"sync"
	"sync/atomic"

	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/internal/peerhttp"
	"github.com/rundigitalplatform/rookery/volume/operation/transfer"
)

// Reporter hears what a verb does. Its methods are called concurrently.
type Reporter interface {
	// Progress says in Docker's words what has become of one thing, such as "Container", "shop-db-1", "Started".
	Progress(kind, name, status string)
	// Finding is a note or a warning. Refusals are returned, as a [*RefusedError].
	Finding(compose.Finding)
}

// Client says which cluster projects are in, and how verbs behave there.
type Client struct {
	Config *rest.Config
	// Peers takes the files with which volumes are filled: a client of /rookery/v1 of the same cluster.
	Peers transfer.Peers
	// LocalPeer is the name of the peer on this machine, if there is one. Podman is the socket of this machine's Podman.
	LocalPeer, Podman string
	// DataDir is that peer's, for root. Then there can be live folders, and Folders is the mode of a new project.
	DataDir, Folders string
	// DryRun has the verbs report what they would do, and change nothing.
	DryRun bool
	Report Reporter
	// Unattended is set for [Project.Converge] and [Project.Differences], in place of Peers.
	Unattended *Unattended
}

// Project is a project's place in the cluster, whether it is up or not.
type Project struct {
	Name, Namespace string

	client  Client
	api     kubernetes.Interface
	dynamic dynamic.Interface
	peer    peerhttp.Client
	// record is the data of the project's record; nil if the namespace has none.
	record map[string]string
	// edited is the version of the stored files that the new ones were made from; nil if they come from a directory.
	edited *string
	// unedited: the files are the stored ones.
	unedited bool
	// settledFiles is the version of the stored files whose edit from the console `up` may replace.
	settledFiles string
	// told are the findings that were reported. A dry run and the write after it get the same warnings.
	told sync.Map
	// stale: the peer has answered without quorum.
	stale atomic.Bool
}

// connect makes the clients, which share one connection. It sends nothing.
func (c Client) connect(name, namespace string) (*Project, error) {
	p := &Project{Name: name, Namespace: namespace, client: c}
	config := rest.CopyConfig(c.Config)
	config.QPS, config.WarningHandlerWithContext = -1, apiWarnings{p} // the server has its own fair queues
	shared, err := rest.HTTPClientFor(config)
	if err != nil {
		return nil, fmt.Errorf("read kubeconfig: %w", err)
	}
	p.peer = peerhttp.At(config.Host, shared)
	if p.api, err = kubernetes.NewForConfigAndClient(config, shared); err != nil {
		return nil, fmt.Errorf("read kubeconfig: %w", err)
	}
	if p.dynamic, err = dynamic.NewForConfigAndClient(config, shared); err != nil {
		return nil, fmt.Errorf("read kubeconfig: %w", err)
	}
	return p, nil
}
