package images

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/rundigitalplatform/rookery/api/compose/facts"
)

func TestPolicyPlansAsDockerCompose(t *testing.T) {
	now := time.Now()
	for _, c := range []struct {
		service string // words: built, local, present, and a pull_policy
		flags   Policy
		want    string
	}{
		{"", Policy{}, "pull"},
		{"present", Policy{}, ""},
		{"present", Policy{Pull: "always"}, "pull"},
		{"present always", Policy{Pull: "policy"}, "pull"},
		{"present always", Policy{Pull: "missing"}, ""},
		{"never", Policy{}, "the pull policy is never"},
		{"present never", Policy{}, ""},
		{"present daily", Policy{}, ""},
		{"present every_1h", Policy{}, "pull optional"},
		{"local", Policy{}, "rookery image load"},
		{"local present always", Policy{}, ""},
		{"built", Policy{}, "pull build"},
		{"built", Policy{NoBuild: true}, "pull"},
		{"built never", Policy{}, "build"},
		{"built present build", Policy{}, "build"},
		{"built local", Policy{}, "build"},
		{"built local", Policy{NoBuild: true}, "--no-build"},
		{"built local present", Policy{}, ""},
		{"built local present", Policy{Build: true}, "build"},
		{"present", Policy{Build: true}, ""},
	} {
		g, choice := group{wanted: wanted{names: []string{hubName}}, services: make([]types.ServiceConfig, 1)}, Choice{}
		for word := range strings.FieldsSeq(c.service) {
			switch word {
			case "built":
				g.source = &g.services[0]
			case "local":
				g.names = []string{"localhost/web:latest"}
			case "present":
				choice.Reference, choice.Pulled = hubName, now.Add(-2*time.Hour)
			default:
				g.services[0].PullPolicy = word
			}
		}
		have, err := c.flags.plan(g, choice, now)
		want := step{c.want == "pull" || strings.HasPrefix(c.want, "pull "), c.want == "build" || c.want == "pull build",
			strings.HasSuffix(c.want, "optional")}
		if refused := c.want != "" && want == (step{}); have != want || refused != (err != nil) ||
			refused && !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%q with %+v: %+v, %v; want %q", c.service, c.flags, have, err, c.want)
		}
	}
}

// loadedOnPeers has one peer with a loaded image under each name below localhost/.
type loadedOnPeers struct{ Peers }

func (loadedOnPeers) Survey(_ context.Context, _ string, q facts.Question) ([]facts.Peer, error) {
	return []facts.Peer{{Name: "h1", Images: map[string]facts.Image{q.Images[0]: {ID: "id", Digest: "id"}}}}, nil
}

func TestBaseOfThePeersIsNotReplacedByARegistrys(t *testing.T) {
	b := builds{Catalog: &Catalog{Peers: loadedOnPeers{}}}
	_, err := b.takeBase(t.Context(), wanted{names: []string{"localhost/base:1", "docker.io/library/base:1"}})
	if err == nil || !strings.Contains(err.Error(), "as root on a peer") {
		t.Errorf("got %v", err)
	}
}
