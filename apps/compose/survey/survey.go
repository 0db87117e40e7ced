// Package survey finds out what a translation has to know of the site: it asks all peers at once for the paths, devices,
// ports and images that a project names. What absent peers had, and which images were chosen, is kept in a ConfigMap
// of the project. Package translate judges the facts, and package images pulls and builds.
package survey

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"
	"golang.org/x/sync/errgroup"
	"k8s.io/client-go/kubernetes"
	corev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/compose/facts"
	"github.com/rundigitalplatform/rookery/apps/compose/images"
)

// Options say where and what to ask.
type Options struct {
	Config    *rest.Config // nil: there is no cluster
	Namespace string
	Needs     compose.Needs
	// Local is the peer on this machine, and Podman is the socket of its Podman. Either may be empty.
	Local, Podman string
	// Progress gets the output of pulls and builds; nil: nobody.
	Progress io.Writer

	// Peers, if not nil, asks the peers in place of Config. With Unasked, nobody does.
	Peers   *facts.Client
	Unasked bool
	// Files and Login, if not nil, replace this machine's.
	Files fs.FS
	Login func(repository string) ([]byte, error)
	// WithPath is [images.Catalog.WithPath].
	WithPath func(path string, use func(name string) error) error
	// LoginAdvice is [compose.Site.LoginAdvice].
	LoginAdvice string
}

// Survey is what is known of the site. Its methods must not be called concurrently.
type Survey struct {
	Site compose.Site
	// Findings are about the site and what could not be checked. They count as the plan's do.
	Findings []compose.Finding

	options Options
	api     corev1.CoreV1Interface // nil without a cluster
	catalog *images.Catalog
	record  record
	// unasked is why the peers were not asked; nil: they were.
	unasked error
}

// errNoCluster is [Survey.unasked] without a cluster.
var errNoCluster = errors.New("no cluster is known here")

// Take asks the peers, in one round trip as a rule. It changes nothing in the cluster. A user who may not ask them gets
// what the last `up` has recorded, and a finding.
func Take(ctx context.Context, project *types.Project, o Options) (*Survey, error) {
	if o.Config == nil {
		return take(ctx, project, o, nil, nil)
	}
	client, err := rest.HTTPClientFor(o.Config)
	if err != nil {
		return nil, fmt.Errorf("read kubeconfig: %w", err)
	}
	api, err := kubernetes.NewForConfigAndClient(o.Config, client)
	if err != nil {
		return nil, fmt.Errorf("read kubeconfig: %w", err)
	}
	base, _, err := rest.DefaultServerUrlFor(o.Config)
	if err != nil {
		return nil, fmt.Errorf("read kubeconfig: %w", err)
	}
	if o.Peers != nil {
		return take(ctx, project, o, api, o.Peers)
	}
	if o.Unasked || o.Config.Impersonate.UserName != "" { // /rookery/v1 would act with the caller's own rights
		return take(ctx, project, o, api, nil)
	}
	return take(ctx, project, o, api, &facts.Client{Base: base.String(), HTTP: client})
}

// take is [Take] with its clients, each of which may be nil.
func take(ctx context.Context, project *types.Project, o Options, api kubernetes.Interface, peers images.Peers) (
	*Survey, error) {
	if o.Progress == nil {
		o.Progress = io.Discard
	}
	if o.Files == nil {
		o.Files = os.DirFS("/")
	}
	if o.Login == nil {
		o.Login = images.MachineLogin
	}
	s := &Survey{Site: compose.Site{Files: o.Files}, options: o, catalog: &images.Catalog{
		Project: project, Namespace: o.Namespace, Peers: peers, Login: o.Login, Progress: o.Progress,
		Builder: images.Builder{Peer: o.Local, Socket: o.Podman}, Choices: map[string]images.Choice{}, WithPath: o.WithPath,
	}}
	s.Site.LoginAdvice, s.catalog.LoginAdvice = o.LoginAdvice, o.LoginAdvice
	s.Findings = s.catalog.Findings()
	if api == nil {
		s.unasked = errNoCluster
		s.tellUnasked()
		return s, nil
	}
	s.api = api.CoreV1()
	all, asking := errgroup.WithContext(ctx)
	all.Go(func() error { return s.ask(asking) })
	all.Go(func() error { return s.readRecord(asking) })
	all.Go(func() error { return s.readPodSecurity(asking) })
	all.Go(func() error { return s.readNodes(asking) })
	all.Go(func() error { return s.readGrants(asking, api) })
	if mayUseLAN(project) {
		all.Go(func() error { return s.readLANs(asking, api) })
	}
	if usesTraefik(project) {
		all.Go(func() error { return s.readNeighbours(asking, api) })
	}
	if slices.ContainsFunc(project.NetworkNames(), func(name string) bool { return project.Networks[name].Internal }) {
		all.Go(func() error { return s.readAPI(asking) })
	}
	if err := all.Wait(); err != nil {
		return nil, err
	}
	s.Site.Homes, s.Site.Folders = s.record.Homes, s.record.Folders
	if s.record.Images != nil {
		s.catalog.Choices = s.record.Images
	}
	if s.unasked != nil {
		s.recall()
		s.tellUnasked()
	} else {
		s.merge(s.catalog.Answers)
		if err := s.catalog.Choose(ctx); err != nil {
			return nil, err
		}
	}
	return s, s.setImages(ctx)
}

func (s *Survey) ask(ctx context.Context) (err error) {
	if s.catalog.Peers == nil {
		s.unasked = facts.ErrForbidden
		return nil
	}
	needs := s.options.Needs
	s.catalog.Answers, err = s.catalog.Peers.Survey(ctx, "", facts.Question{
		Paths: needs.Paths, Devices: needs.Devices, Ports: needs.Ports, Addresses: needs.Addresses,
		Images: images.Names(s.catalog.Project),
	})
	if errors.Is(err, facts.ErrForbidden) || errors.Is(err, facts.ErrNotRookery) {
		s.unasked = err
	} else if err != nil {
		return fmt.Errorf("ask the peers about their machines: %w", err)
	}
	return nil
}

// Answering names the peers that have answered.
func (s *Survey) Answering() (names []string) {
	for _, peer := range s.catalog.Answers {
		if peer.Answered() {
			names = append(names, peer.Name)
		}
	}
	return names
}

// Room asks a peer for [facts.Peer.Room]. It is nil if the peer does not say; a failure there is among the Findings.
func (s *Survey) Room(ctx context.Context, peer string) (map[string]int64, error) {
	if s.unasked != nil {
		return nil, nil
	}
	answers, err := s.catalog.Peers.Survey(ctx, peer, facts.Question{Room: true})
	if err != nil || len(answers) == 0 {
		return nil, err
	}
	if answers[0].Answered() {
		s.tellGaps(answers)
	}
	return answers[0].Room, nil
}

func (s *Survey) find(severity compose.Severity, path, format string, args ...any) {
	s.Findings = append(s.Findings, compose.Finding{Severity: severity, Path: path, Message: fmt.Sprintf(format, args...)})
}

// DiskFault asks a peer for [facts.Peer.DiskFault]. It is "" if the peer does not say.
func (s *Survey) DiskFault(ctx context.Context, peer string) (string, error) {
	if s.unasked != nil || !slices.Contains(s.Answering(), peer) {
		return "", nil
	}
	answers, err := s.catalog.Peers.Survey(ctx, peer, facts.Question{Disks: true})
	if err != nil || len(answers) == 0 {
		return "", err
	}
	return answers[0].DiskFault, nil
}
