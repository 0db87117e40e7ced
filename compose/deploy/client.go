// Package deploy carries out the verbs of `rookery compose` against a cluster: it applies the plan of a project, waits
// for its containers, stops and removes them, and opens their logs and streams. It is an ordinary client of the API
// without flags or a terminal; what it has to say goes to a [Reporter].
//
// All that it needs to know of a project that is up stands on the project's objects, so only [Project.Up] and
// [Project.Run] need the Compose files. Each verb compares what is with what should be, and so finishes what an
// interrupted one has left.
package deploy

import (
	"context"
	"fmt"
	"strings"
	"sync"

	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/compose"
	"github.com/rundigitalplatform/rookery/volume/transfer"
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
	// DryRun has the verbs report what they would do, and change nothing.
	DryRun bool
	Report Reporter
}

// Project is a project's place in the cluster, whether it is up or not.
type Project struct {
	Name, Namespace string

	client  Client
	api     kubernetes.Interface
	dynamic dynamic.Interface
	// record is the data of the project's record; nil if the namespace has none.
	record map[string]string
	// told are the findings that were reported. A dry run and the write after it get the same warnings.
	told sync.Map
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
	if p.api, err = kubernetes.NewForConfigAndClient(config, shared); err != nil {
		return nil, fmt.Errorf("read kubeconfig: %w", err)
	}
	if p.dynamic, err = dynamic.NewForConfigAndClient(config, shared); err != nil {
		return nil, fmt.Errorf("read kubeconfig: %w", err)
	}
	return p, nil
}

func (p *Project) progress(kind, name, status string) { p.client.Report.Progress(kind, name, status) }

func (p *Project) tell(f compose.Finding) {
	if _, again := p.told.LoadOrStore(f, true); !again {
		p.client.Report.Finding(f)
	}
}

func (p *Project) note(path, format string, args ...any) {
	p.tell(compose.Finding{Severity: compose.Note, Path: path, Message: fmt.Sprintf(format, args...)})
}

func (p *Project) warn(path, format string, args ...any) {
	p.tell(compose.Finding{Severity: compose.Warning, Path: path, Message: fmt.Sprintf(format, args...)})
}

// subjectKey is the key of a context's value that names the object of a request, for the API's warnings.
type subjectKey struct{}

// apiWarnings reports the warnings in the API's answers.
type apiWarnings struct{ project *Project }

// HandleWarningHeaderWithContext implements [rest.WarningHandlerWithContext].
func (w apiWarnings) HandleWarningHeaderWithContext(ctx context.Context, _ int, _, text string) {
	if subject, ok := ctx.Value(subjectKey{}).(string); ok && text != "" {
		w.project.warn(subject, "%s", strings.ReplaceAll(text, standIn, w.project.Namespace))
	}
}

// RefusedError has all the reasons for which a project was not applied. Nothing of it was changed.
type RefusedError struct{ Findings []compose.Finding }

func (e *RefusedError) Error() string {
	lines := []string{"the project was refused, and nothing was changed:"}
	for _, f := range e.Findings {
		lines = append(lines, "  "+f.String())
	}
	return strings.Join(lines, "\n")
}

// refused is a [*RefusedError], or nil if there are no findings.
func refused(findings []compose.Finding) error {
	if len(findings) == 0 {
		return nil
	}
	return &RefusedError{Findings: findings}
}

func refusal(path, format string, args ...any) compose.Finding {
	return compose.Finding{Severity: compose.Refusal, Path: path, Message: fmt.Sprintf(format, args...)}
}
