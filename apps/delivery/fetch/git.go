package fetch

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp/capability"
	"github.com/go-git/go-git/v5/plumbing/transport"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

// repository is a Git origin.
type repository struct {
	delivery.Git
	request  Request
	endpoint *transport.Endpoint
	dialer   *dialer
}

// session is one conversation with git-upload-pack.
type session interface {
	// refs is called once, and then pack at most once.
	refs(ctx context.Context) (*packp.AdvRefs, error)
	pack(ctx context.Context, request *packp.UploadPackRequest) (*packp.UploadPackResponse, error)
	close()
}

// target is what a branch, tag or commit stands for at the server.
type target struct {
	label  string        // the branch or tag; empty for a commit
	object plumbing.Hash // a commit, or an annotated tag
	commit plumbing.Hash
}

func newRepository(r Request) (*repository, error) {
	g := *r.Origin.Git
	endpoint, err := parseURL(g.URL)
	if err != nil {
		return nil, err
	}
	if len(slices.DeleteFunc([]string{g.Branch, g.Tag, g.Commit}, func(s string) bool { return s == "" })) > 1 {
		return nil, errors.New("name only one of a branch, a tag and a commit")
	}
	if g.Commit != "" && !plumbing.IsHash(g.Commit) {
		return nil, fmt.Errorf("%q is not a commit: give all 40 digits of its hash", g.Commit)
	}
	return &repository{Git: g, request: r, endpoint: endpoint, dialer: newDialer()}, nil
}

// parseURL does not repeat a URL in its errors, since a malformed one may have a password.
func parseURL(url string) (*transport.Endpoint, error) {
	e, err := transport.NewEndpoint(url)
	switch {
	case err != nil || !slices.Contains([]string{"https", "http", "ssh"}, e.Protocol) || e.Host == "":
		return nil, errors.New("the Git URL has to be https://HOST/PATH, ssh://USER@HOST/PATH or USER@HOST:PATH")
	case e.Password != "":
		return nil, fmt.Errorf("the Git URL has a password: put it into the Secret as %q", delivery.SecretPassword)
	case e.Protocol == "ssh" && strings.HasPrefix(e.Path, "-"):
		return nil, errors.New(`the path of the Git URL begins with "-": write "./" before it`)
	}
	return e, nil
}

// String leaves out the user, which may be a token.
func (g *repository) String() string {
	anonymous := *g.endpoint
	anonymous.User = ""
	return anonymous.String()
}

// talk calls with, while a session is open.
func (g *repository) talk(ctx context.Context, with func(session, *packp.AdvRefs) error) error {
	open := g.openHTTP
	if g.endpoint.Protocol == "ssh" {
		open = g.openSSH
	}
	s, err := open(ctx)
	if err != nil {
		return err
	}
	defer s.close()
	refs, err := s.refs(ctx)
	switch {
	case errors.Is(err, transport.ErrEmptyRemoteRepository), errors.Is(err, packp.ErrEmptyAdvRefs):
		return errors.New("the repository is empty: push a commit")
	case err != nil:
		return err
	}
	return with(s, refs)
}

func (g *repository) latest(ctx context.Context) (id string, err error) {
	if g.Commit != "" {
		return strings.ToLower(g.Commit), nil
	}
	err = g.talk(ctx, func(_ session, refs *packp.AdvRefs) error {
		t, err := g.resolve(refs)
		id = t.commit.String()
		return err
	})
	if err != nil {
		return "", err
	}
	return id, nil
}

func (g *repository) resolve(refs *packp.AdvRefs) (target, error) {
	switch {
	case g.Commit != "":
		return g.pinned(), nil
	case g.Tag != "":
		return lookUp(refs, "tag", "refs/tags/", g.Tag)
	case g.Branch != "":
		return lookUp(refs, "branch", "refs/heads/", g.Branch)
	case refs.Head == nil:
		return target{}, fmt.Errorf("the repository has no default branch: name one of %s", listed(refs, "refs/heads/"))
	}
	head := target{"HEAD", *refs.Head, *refs.Head}
	for _, symbolic := range refs.Capabilities.Get(capability.SymRef) {
		if branch, ok := strings.CutPrefix(symbolic, "HEAD:refs/heads/"); ok {
			head.label = printable.Short(branch, 100)
		}
	}
	return head, nil
}

func (g *repository) pinned() target {
	hash := plumbing.NewHash(g.Commit)
	return target{object: hash, commit: hash}
}

func lookUp(refs *packp.AdvRefs, kind, prefix, name string) (target, error) {
	name = strings.TrimPrefix(name, prefix)
	hash, ok := refs.References[prefix+name]
	if !ok {
		return target{}, fmt.Errorf("there is no %s %q: push it, or name another (the server has %s)",
			kind, name, listed(refs, prefix))
	}
	t := target{name, hash, hash}
	if commit, annotated := refs.Peeled[prefix+name]; annotated {
		t.commit = commit
	}
	return t, nil
}

// listed names some of the branches or tags.
func listed(refs *packp.AdvRefs, prefix string) string {
	var names []string
	for _, ref := range slices.Sorted(maps.Keys(refs.References)) {
		if name, ok := strings.CutPrefix(ref, prefix); ok {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return "none"
	}
	return printable.Short(strings.Join(names, ", "), 120)
}

func (g *repository) files(ctx context.Context, keys keyring, into *tree) (delivery.Version, error) {
	c, err := openCache(g.request.Cache, g.String())
	if err != nil {
		return delivery.Version{}, fmt.Errorf("open the cache: %w", err)
	}
	used := !c.last.IsZero()
	version, err := g.filesBy(ctx, c, keys, into)
	if used && errors.Is(err, errObject) { // as after a power loss: nothing in the cache is synced
		if err = errors.Join(c.empty(), into.clear()); err == nil {
			version, err = g.filesBy(ctx, c, keys, into)
		}
	}
	return version, errors.Join(err, c.close())
}

func (g *repository) filesBy(ctx context.Context, c *cache, keys keyring, into *tree) (delivery.Version, error) {
	t := g.pinned()
	if g.Commit == "" || c.last != t.commit {
		err := g.talk(ctx, func(s session, refs *packp.AdvRefs) (err error) {
			if t, err = g.resolve(refs); err != nil {
				return err
			}
			return c.download(ctx, s, refs, t)
		})
		if err != nil {
			return delivery.Version{}, err
		}
	}
	return checkOut(ctx, c.objects, t, keys, into)
}
