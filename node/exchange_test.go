package node

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"k8s.io/kubernetes/pkg/credentialprovider"

	"github.com/rundigitalplatform/rookery/node/images"
	"github.com/rundigitalplatform/rookery/node/images/exchange"
	"github.com/rundigitalplatform/rookery/runtime/podman"
	"github.com/rundigitalplatform/rookery/test/registry"
)

// copyRate is that of twoPeers, in bytes a second.
const copyRate = 1 << 20

// twoPeers are a and b with a Podman each; at is the address of the registry.
func twoPeers(t *testing.T, reg http.Handler, disk func() (images.Disk, error)) (at string, peers map[string]*images.Manager) {
	server := httptest.NewServer(reg)
	t.Cleanup(server.Close)
	at = server.Listener.Addr().String()
	conf := fmt.Sprintf("[[registry]]\nlocation = %q\ninsecure = true\n", at)
	file := t.TempDir() + "/registries.conf"
	if err := os.WriteFile(file, []byte(conf), 0o600); err != nil {
		t.Fatal(err)
	}
	peers = map[string]*images.Manager{}
	ports := map[string]string{}
	for name, other := range map[string]string{"a": "b", "b": "a"} {
		rt, err := podman.New(podman.Config{Socket: startPodmanWith(t, conf, 0), Owner: name, Registries: file})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := rt.Info(t.Context()); err != nil { // as a daemon asks when it starts
			t.Fatal(err)
		}
		x := exchange.New(exchange.Config{
			Name: name, Engine: rt, Logger: slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelDebug})), Peers: func(string) []string { return []string{other} },
			Do: func(to string, req *http.Request) (*http.Response, error) {
				req.URL.Scheme, req.URL.Host = "http", ports[to]
				return (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
			}})
		m, err := images.New(images.Config{
			Engine: rt, Sources: x, File: t.TempDir() + "/images.json", Disk: disk,
			Named: func() []string { return nil }, Policy: images.Policy{CopyRate: copyRate},
		})
		if err != nil {
			t.Fatal(err)
		}
		web := httptest.NewServer(x.Handler(m.Offer))
		t.Cleanup(web.Close)
		peers[name], ports[name] = m, web.Listener.Addr().String()
	}
	return at, peers
}

// TestImagesMoveBetweenPeers has two peers with a Podman each, and one registry that counts what it sends.
func TestImagesMoveBetweenPeers(t *testing.T) {
	const size = 1 << 20
	reg := &registry.Registry{}
	for _, name := range []string{"team/a:1", "team/b:1", "secret/a:1"} {
		if _, err := reg.Push(name, randomImage(t, name, size, nil)); err != nil {
			t.Fatal(err)
		}
	}
	reg.Set("secret/", registry.Rule{User: "u", Password: "p"})
	at, peers := twoPeers(t, reg, func() (images.Disk, error) { return images.Disk{}, nil })
	ctx := t.Context()
	a, b := peers["a"], peers["b"]
	type get = func(context.Context, string, []credentialprovider.TrackedAuthConfig) (images.Pulled, error)
	wants := func(what string, once int64, gets ...get) {
		t.Helper()
		before := reg.Sent()
		var all sync.WaitGroup
		for _, get := range gets {
			all.Go(func() {
				if _, err := get(ctx, at+"/"+what, nil); err != nil {
					t.Errorf("%s: %v", what, err)
				}
			})
		}
		all.Wait()
		if sent := reg.Sent() - before; sent/size != once {
			t.Errorf("%s: the registry sent %d bytes, want %d images", what, sent, once)
		}
	}
	wants("team/a:1", 1, a.Get, b.Get)   // both at the same time
	wants("team/a:1", 0, a.Pull, b.Pull) // it asks only whether there is a newer one
	wants("team/b:1", 1, b.Pull)
	wants("team/b:1", 0, a.Pull)

	// What came from a peer is known by its registry's digest, too.
	mine, err := a.Lookup(ctx, at+"/team/b:1")
	if err != nil {
		t.Fatal(err)
	}
	theirs, err := b.Lookup(ctx, at+"/team/b:1")
	if err != nil || mine.ID != theirs.ID || !slices.Contains(mine.Digests, theirs.Digests[0]) {
		t.Errorf("one has %+v, the other %+v %v", mine, theirs, err)
	}
	if same, err := a.Lookup(ctx, theirs.Digests[0]); err != nil || same.ID != mine.ID {
		t.Errorf("by its digest it is %+v %v", same, err)
	}

	// A login that is not the pod's own opens nothing.
	login := []credentialprovider.TrackedAuthConfig{*credentialprovider.NewTrackedAuthConfig(&credentialprovider.AuthConfig{Username: "u", Password: "p"},
		&credentialprovider.CredentialSource{Secret: &credentialprovider.SecretCoordinates{UID: "1", Namespace: "n", Name: "s"}})}
	secret := at + "/secret/a:1"
	if _, err := a.Get(ctx, secret, login); err != nil {
		t.Fatal(err)
	}
	sent := reg.Sent()
	if _, err := b.Get(ctx, secret, nil); err == nil || !strings.Contains(err.Error(), "unauthorized") {
		t.Errorf("without a login: %v", err)
	}
	got, err := b.Get(ctx, secret, login)
	if err != nil || reg.Sent() != sent {
		t.Errorf("with the login: %v, and the registry sent %d bytes", err, reg.Sent()-sent)
	}
	if b.Allowed(secret, got.ID, nil) || !b.Allowed(secret, got.ID, login) {
		t.Error("the peer that took it has forgotten whose it is")
	}

	// What was loaded by hand is no registry's.
	if _, err := a.Load(ctx, randomImage(t, "localhost/hand:1", size, nil)); err != nil {
		t.Fatal(err)
	}
	if hand, err := b.Take(ctx, "localhost/hand:1"); err != nil || b.Pulled(hand.ID) || !slices.Contains(hand.Names, "localhost/hand:1") {
		t.Errorf("loaded by hand: %+v %v", hand, err)
	}
}
