package images

import (
	"context"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/rundigitalplatform/rookery/api/compose/facts"
)

// obliging is a cluster that pulls and removes whatever it is asked to.
type obliging struct{ Peers }

func (obliging) Pull(context.Context, string, facts.Pull) (facts.Image, error) {
	return facts.Image{ID: "new", Digest: "index"}, nil
}

func (obliging) Remove(context.Context, string, facts.Removal) (facts.Removed, error) {
	return facts.Removed{Any: true}, nil
}

// catalogWith has one service, whose image the only peer has.
func catalogWith(t *testing.T, s types.ServiceConfig, image facts.Image) (*Catalog, *strings.Builder) {
	t.Setenv("PATH", "") // no Podman builds here
	s.Name = "web"
	said := &strings.Builder{}
	c := &Catalog{
		Project: &types.Project{Name: "p", Services: types.Services{"web": s}}, Peers: obliging{}, Progress: said,
		Choices: map[string]Choice{}, Login: func(string) ([]byte, error) { return nil, nil },
	}
	c.Answers = []facts.Peer{{Name: "h1", Images: map[string]facts.Image{Names(c.Project)[0]: image}}}
	if err := c.Choose(t.Context()); err != nil {
		t.Fatal(err)
	}
	return c, said
}

func TestPullHeedsThePolicy(t *testing.T) {
	for _, tt := range []struct{ image, policy, flag, want string }{
		{"a:1", "", "", "Image a:1 Pulled"},
		{"a:1", "daily", "", "Image a:1 Pulled"},
		{"a:1", "missing", "", "Image a:1 Skipped Image is already present locally"},
		{"a:1", "if_not_present", "", "already present"},
		{"a:1", "", "missing", "already present"},
		{"a:1", "missing", "always", "Image a:1 Pulled"},
		{"a", "missing", "", "Image a Pulled"},
		{"a:1", "never", "", "Skipped"},
		{strings.Repeat("0f", 32), "", "", "has no registry"},
	} {
		var s types.ServiceConfig
		s.Image, s.PullPolicy = tt.image, tt.policy
		c, said := catalogWith(t, s, facts.Image{ID: "id", Digest: "digest"})
		if err := c.Pull(t.Context(), nil, PullOptions{Policy: tt.flag}); err != nil || !strings.Contains(said.String(), tt.want) {
			t.Errorf("%+v: %v: %s", tt, err, said)
		}
	}
}

func TestPullFailsForAMissingImageWithoutARegistry(t *testing.T) {
	var s types.ServiceConfig
	s.Image = strings.Repeat("0f", 32)
	c, _ := catalogWith(t, s, facts.Image{ID: "id"})
	clear(c.Choices)
	if err := c.Pull(t.Context(), nil, PullOptions{}); err == nil || !strings.Contains(err.Error(), "rookery image load") {
		t.Errorf("pull returned %v", err)
	}
	if err := c.Pull(t.Context(), nil, PullOptions{IgnoreFailures: true}); err != nil {
		t.Errorf("pull --ignore-pull-failures returned %v", err)
	}
}

func TestOnlyImagesThatNobodyMissesAreRemoved(t *testing.T) {
	for _, tt := range []struct {
		image              string
		built, loaded, all bool
		used, want         string
	}{
		{built: true, loaded: true, want: " Image localhost/p-web:latest Removed\n"},
		{image: "a:1", built: true, loaded: true},
		{image: "a:1"},
		{image: "a:1", all: true, used: "a:2", want: " Image a:1 Removed\n"},
		{image: "a:1", all: true, used: "docker.io/library/a:1", want: "Job x/y uses it"},
		{image: "a:1", all: true, used: "other@digest", want: "Job x/y uses it"},
		{image: "a:1", all: true, loaded: true, want: "it was loaded by hand, and no registry may have it"},
	} {
		var s types.ServiceConfig
		if s.Image = tt.image; tt.built {
			s.Build = &types.BuildConfig{}
		}
		c, said := catalogWith(t, s, facts.Image{ID: "id", Digest: "digest", Loaded: tt.loaded})
		o := RemoveOptions{All: tt.all, Users: map[string]string{tt.used: "Job x/y"}}
		if err := c.Remove(t.Context(), nil, o, func(_, why string) { said.WriteString(why) }); err != nil || said.String() != tt.want {
			t.Errorf("%+v: %v: %s", tt, err, said)
		}
	}
}
