package deploy

import (
	"context"
	"testing"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/volume/operation/transfer"
)

// anonymous returns the claims of anonymous volumes, by service.
func (u *user) anonymous() map[string]types.UID {
	u.t.Helper()
	claims, err := allTyped[v1.PersistentVolumeClaim](u.look(kindClaim).objects.of(kindClaim))
	u.must(err)
	all := map[string]types.UID{}
	for _, claim := range claims {
		all[ownerOf(claim)] = claim.UID
	}
	return all
}

func TestAnonymousVolumesOfOtherProfilesStay(t *testing.T) {
	t.Parallel()
	u := newUser(t, "anonymous")
	const file = `
services:
  a: {image: a, volumes: [/data]}
  debug: {image: d, profiles: [debug], volumes: [/data]}`
	u.must(u.up(file, UpOptions{}, "debug"))
	for _, states := range []string{"a running, debug running", "a running"} { // the second time after `down`
		before := u.anonymous()
		u.must(u.up(file, UpOptions{RenewAnonymous: true}))
		u.wantStates(states)
		if now := u.anonymous(); now["a"] == before["a"] || now["debug"] != before["debug"] {
			t.Fatalf("up -V has made %v of %v", now, before)
		}
		u.must(u.down(DownOptions{}))
	}
	u.must(u.down(DownOptions{Model: u.model(file), Volumes: true}))
	if now := u.anonymous(); now["a"] != "" || now["debug"] == "" {
		t.Fatalf("down -v has left %v", now)
	}
}

// noPeers lets a plan with a fill be prepared.
type noPeers struct{ transfer.Peers }

func (noPeers) Self(context.Context) (string, error) { return "h1", nil }

func TestADirectoryIsNotCopiedWhileAServiceWritesToIt(t *testing.T) {
	t.Parallel()
	u := newUser(t, "in-use")
	u.client.Peers = noPeers{}
	u.must(u.up("services: {db: {image: a, volumes: ['"+u.dir+"/data/db:/d']}}", UpOptions{}))
	const relative = "services: {db: {image: a, volumes: ['./data:/d']}}"
	u.fails(u.up(relative, UpOptions{}), "rookery compose stop db")
	u.wantNoWrites()
	u.must(u.down(DownOptions{}))
	u.client.DryRun = true
	u.must(u.up(relative, UpOptions{}))
}
