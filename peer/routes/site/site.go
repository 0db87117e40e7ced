// Package site answers what `rookery compose` asks before it changes anything: which paths, devices, ports and images
// each peer has. It also pulls images ahead of their pods. The questions and answers are those of api/compose/facts;
// admin/adminapi has the routes.
package site

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/compose/facts"
	"github.com/rundigitalplatform/rookery/api/published"
	"github.com/rundigitalplatform/rookery/node/images"
	"github.com/rundigitalplatform/rookery/runtime"
)

// Images are those of this machine. [node.Agent] has them.
type Images interface {
	PinImage(ctx context.Context, ref string) (images.Pinned, error)
	PullImage(ctx context.Context, ref string, pullSecret *v1.Secret) error
	TakeImage(ctx context.Context, ref string) error
}

// Prefetcher gets and keeps images for updates to come. [node.Agent] is one.
type Prefetcher interface {
	PrefetchImage(ctx context.Context, ref string, pullSecrets []v1.Secret) error
	KeepImage(id, owner, revision string)
}

// Server is an [adminapi.Site]. All exported fields are required, Ahead only by pulls for updates; its methods may be called concurrently.
type Server struct {
	Self   string
	Peers  func() []adminapi.PeerInfo
	Remote func(peer string) (*adminapi.Client, error)
	Images Images
	Ahead  Prefetcher
	Ports  func([]published.Port) (published.Machine, error)
	Room   func() (map[string]int64, error) // see [facts.Peer.Room]; may be nil
	// ProbeDisks is for [facts.Peer.DiskFault]; may be nil.
	ProbeDisks func(context.Context) string
	// Answering is for [facts.Peer.Answering]; may be nil.
	Answering func(context.Context, []netip.Addr) (map[netip.Addr]string, error)
	// ImageAllowed is for [facts.Image.Unlocked]; may be nil.
	ImageAllowed func(ref, id string, pullSecrets []v1.Secret) (bool, error)
	// Discard is [images.Manager.Discard]. Only removals need it.
	Discard func(ctx context.Context, id string, known []string) (removed bool, kept string, _ error)

	paths pathReader
}

// A peer has ownTimeout for its own machine, and tells what it has not found out by then. peerTimeout is longer, so
// that this answer arrives.
const (
	ownTimeout  = 15 * time.Second
	peerTimeout = 20 * time.Second
)

// Survey asks the peer of that name, or with an empty name all that run pods.
func (s *Server) Survey(ctx context.Context, name string, q facts.Question) []facts.Peer {
	peers := slices.DeleteFunc(s.Peers(), func(p adminapi.PeerInfo) bool { return p.Witness || name != "" && p.Name != name })
	slices.SortFunc(peers, func(a, b adminapi.PeerInfo) int { return cmp.Compare(a.Name, b.Name) })
	answers := make([]facts.Peer, len(peers))
	var all sync.WaitGroup
	for i, p := range peers {
		all.Go(func() {
			answers[i] = s.ask(ctx, p, q)
			answers[i].Name, answers[i].Version, answers[i].Self = p.Name, p.Version, p.Name == s.Self
		})
	}
	all.Wait()
	return answers
}

// DiskFault asks a peer for [facts.Peer.DiskFault]. It is "" if the peer does not answer before ctx ends.
func (s *Server) DiskFault(ctx context.Context, name string) string {
	if answers := s.Survey(ctx, name, facts.Question{Disks: true}); len(answers) > 0 {
		return answers[0].DiskFault
	}
	return ""
}

func (s *Server) ask(ctx context.Context, p adminapi.PeerInfo, q facts.Question) facts.Peer {
	if p.Name == s.Self {
		return s.look(ctx, q)
	}
	if p.State != adminapi.Alive && p.State != adminapi.Joining {
		return facts.Peer{Away: "it is " + p.State}
	}
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	var answers []facts.Peer
	client, err := s.client(p.Name)
	if err == nil {
		answers, err = client.Survey(ctx, p.Name, q)
	}
	switch {
	case err != nil:
		return facts.Peer{Away: err.Error()}
	case len(answers) != 1:
		return facts.Peer{Away: "it does not know its own record yet"}
	}
	return answers[0]
}

func (s *Server) client(peer string) (*facts.Client, error) {
	remote, err := s.Remote(peer)
	if err != nil {
		return nil, err
	}
	return &facts.Client{Base: remote.Base, HTTP: remote.HTTP}, nil
}

// Pull has the peer of that name get an image; with an empty name, this one.
func (s *Server) Pull(ctx context.Context, name string, p facts.Pull) (facts.Image, error) {
	if name != "" && name != s.Self {
		client, err := s.client(name)
		if err != nil {
			return facts.Image{}, err
		}
		return client.Pull(ctx, name, p)
	}
	var err error
	switch p.From {
	case facts.Registry:
		err = s.Images.PullImage(ctx, p.Ref, pullSecret(p))
	case facts.Peers:
		err = s.take(ctx, p)
	case facts.Anywhere:
		err = s.Ahead.PrefetchImage(ctx, p.Ref, pullSecrets(p))
	default:
		err = fmt.Errorf("%q is no source of images: it is %s, %s or %s", p.From, facts.Registry, facts.Peers, facts.Anywhere)
	}
	if err != nil {
		return facts.Image{}, err
	}
	image, err := s.image(ctx, p.Ref)
	if err == nil && p.Keep.For != "" {
		s.Ahead.KeepImage(image.ID, p.Keep.For, p.Keep.Revision)
	}
	return image, err
}

// Remove has the peer of that name remove images; with an empty name, this one.
func (s *Server) Remove(ctx context.Context, name string, r facts.Removal) (answer facts.Removed, _ error) {
	if name != "" && name != s.Self {
		client, err := s.client(name)
		if err != nil {
			return answer, err
		}
		return client.Remove(ctx, name, r)
	}
	for _, id := range slices.Compact(slices.Sorted(slices.Values(r.IDs))) {
		removed, kept, err := s.Discard(ctx, id, r.Names)
		if err != nil {
			return answer, err
		}
		answer = facts.Removed{Any: answer.Any || removed, Kept: cmp.Or(answer.Kept, kept)}
	}
	return answer, nil
}

// take gets an image from another peer. For one that is only to be kept, the peer's own will do.
func (s *Server) take(ctx context.Context, p facts.Pull) error {
	if p.Keep.For != "" {
		if _, err := s.Images.PinImage(ctx, p.Ref); !errors.Is(err, runtime.ErrNotFound) {
			return err
		}
	}
	return s.Images.TakeImage(ctx, p.Ref)
}

// pullSecrets are named by their content, since a peer takes two of the same name for the same.
func pullSecrets(p facts.Pull) (all []v1.Secret) {
	for _, p.Login = range p.Logins {
		p.Secret = fmt.Sprintf("prefetch-%.8x", sha256.Sum256(p.Login))
		if secret := pullSecret(p); secret != nil {
			all = append(all, *secret)
		}
	}
	return all
}

func pullSecret(p facts.Pull) *v1.Secret {
	if len(p.Login) == 0 {
		return nil
	}
	secret := &v1.Secret{Type: v1.SecretTypeDockerConfigJson, Data: map[string][]byte{v1.DockerConfigJsonKey: p.Login}}
	secret.Namespace, secret.Name = p.Namespace, p.Secret
	return secret
}
