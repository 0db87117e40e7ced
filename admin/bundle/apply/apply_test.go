package apply

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"k8s.io/client-go/kubernetes/fake"

	"github.com/rundigitalplatform/rookery/admin/bundle"
	"github.com/rundigitalplatform/rookery/admin/bundle/trust"
	"github.com/rundigitalplatform/rookery/admin/machines"
	"github.com/rundigitalplatform/rookery/admin/machines/fleet"
	"github.com/rundigitalplatform/rookery/runtime"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func digestOf(word string) string { return fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(word))) }

// world is a registry, whose tags list the layers as in app:base.one, and a site of three peers, of which h1 leads.
type world struct {
	bundle.Engine // has no image
	t             *testing.T
	key           *bundle.PrivateKey
	site          Site
	peers         []fleet.Peer
	images        map[string]bundle.Image // by id
	words         map[string]string       // the layers, by digest

	mu      sync.Mutex
	has     map[string][]string // ids, by peer
	changes []string
	failAt  int // the number of the change that fails, from 1
}

func newWorld(t *testing.T) *world {
	private, _, err := bundle.GenerateKey("")
	if err != nil {
		t.Fatal(err)
	}
	w := &world{t: t, key: must(bundle.ParsePrivateKey(string(private), nil)),
		images: map[string]bundle.Image{}, words: map[string]string{}, has: map[string][]string{}}
	for _, name := range []string{"h1", "h2", "h3"} {
		w.peers = append(w.peers, fleet.Peer{Name: name, Version: "1.0.0", Alive: true, Votes: true, Leader: name == "h1"})
	}
	w.site = Site{Peers: w, Trust: trust.New(fake.NewSimpleClientset()), Out: io.Discard,
		Status: func(context.Context) (fleet.Status, error) {
			return fleet.Status{Quorum: true, Peers: slices.Clone(w.peers)}, nil
		}}
	if err := w.site.Trust.Set(t.Context(), w.key.Public(), true); err != nil {
		t.Fatal(err)
	}
	return w
}

func (w *world) Image(context.Context, string) (runtime.Image, error) {
	return runtime.Image{}, runtime.ErrNotFound
}

func (w *world) Fetch(_ context.Context, ref, arch string, into bundle.Blobs, _ func(string) bool) (bundle.Image, error) {
	image := bundle.Image{ID: must(into.Add(strings.NewReader(ref), "")), Arch: arch, Names: []string{ref}}
	for word := range strings.SplitSeq(strings.TrimPrefix(ref, "app:"), ".") {
		image.Layers = append(image.Layers, must(into.Add(strings.NewReader(word), "")))
		w.words[digestOf(word)] = word
	}
	w.images[image.ID] = image
	return image, nil
}

func (w *world) change(what string, do func()) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.failAt--; w.failAt == 0 {
		return errors.New("the cable is pulled")
	}
	w.changes = append(w.changes, what)
	do()
	return nil
}

func (w *world) Survey(_ context.Context, peer string, _ Question) (Stock, error) {
	stock := Stock{Arch: "amd64", Images: slices.Clone(w.has[peer])}
	for _, id := range w.has[peer] {
		stock.Layers = append(stock.Layers, w.images[id].Layers...)
	}
	return stock, nil
}

func (w *world) Layer(_ context.Context, _, digest string) (io.ReadCloser, error) {
	return io.NopCloser(strings.NewReader(w.words[digest])), nil
}

func (w *world) Load(_ context.Context, peer string, digests map[string][]string, archive io.Reader) (err error) {
	_, err = io.Copy(io.Discard, archive) // it fails if a layer is missing
	for id := range digests {
		err = errors.Join(err, w.change("load", func() { w.has[peer] = append(w.has[peer], id) }))
	}
	return err
}

func (w *world) Release(context.Context, string, []string) error {
	return w.change("release", func() {})
}

func (w *world) Accepts(context.Context, string, bundle.Header) (string, error) { return "amd64", nil }

func (w *world) Update(_ context.Context, peer string, header bundle.Header, _ io.Reader) error {
	at := slices.IndexFunc(w.peers, func(p fleet.Peer) bool { return p.Name == peer })
	return w.change(peer, func() { w.peers[at].Version = must(header.Parse()).Version })
}

// pack returns the path of a bundle. since is that of the earlier one, or empty.
func (w *world) pack(serial int64, version, image, since string) string {
	path := filepath.Join(w.t.TempDir(), "bundle")
	site := bundle.Site{
		Offer: machines.Offer{Version: version, Arch: "amd64", Program: os.DevNull}, Images: []string{image}, Engine: w,
		Series: bundle.Series{Name: "site", Serial: serial, Key: w.key, Registry: w}, Out: io.Discard,
	}
	var err error
	if since != "" {
		err = bundle.ReadFile(since, nil, func(r *bundle.Reader) error { site.Since = &r.Info; return nil })
	}
	if err := errors.Join(err, site.Pack(w.t.Context(), path)); err != nil {
		w.t.Fatal(err)
	}
	return path
}

func (w *world) apply(path string) error {
	ctx := w.t.Context()
	b, err := w.site.Unpack(ctx, path, w.t.TempDir())
	if err != nil {
		return err
	}
	plan, err := w.site.Plan(ctx, b)
	if err != nil {
		return err
	}
	return w.site.Run(ctx, plan, func(context.Context) error { return w.change("files", func() {}) })
}

// expect applies a bundle, which has to make these changes, and fail with these words unless they are empty.
func (w *world) expect(path, changes, failure string) {
	w.t.Helper()
	w.changes = nil
	err := w.apply(path)
	if did := strings.Join(w.changes, " "); did != changes || (err == nil) != (failure == "") ||
		!strings.Contains(fmt.Sprint(err), failure) {
		w.t.Errorf("it did %q and ended with %v; want %q and %q", did, err, changes, failure)
	}
}

func TestASeriesOfBundles(t *testing.T) {
	w := newWorld(t)
	one := w.pack(1, "1.0.0", "app:base.one", "")
	two := w.pack(2, "2.0.0", "app:base.two", one)
	three := w.pack(3, "2.0.0", "app:base.two.three", two)
	w.expect(two, "", "apply bundle 1 first")
	w.expect(one, "load load load files", "")
	w.expect(one, "", "applied here already")
	w.expect(three, "", "apply bundle 2 first")
	w.has["h1"], w.has["h2"] = nil, nil // one peer with the layer is enough
	w.expect(two, "load load load h2 h3 h1 files", "")
	w.expect(one, "", "older than bundle 2")
	w.expect(three, "load load load files release release release", "")
	w.expect(newWorld(t).pack(4, "2.0.0", "app:four", ""), "", "trusts only")
}

func TestAnInterruptedBundleGoesOn(t *testing.T) {
	for failAt := 1; failAt <= 7; failAt++ {
		w := newWorld(t)
		path := w.pack(2, "2.0.0", "app:base", "")
		if w.failAt = failAt; w.apply(path) == nil {
			t.Fatalf("change %d has not failed", failAt)
		}
		if err := w.apply(w.pack(1, "1.0.0", "app:old", "")); !strings.Contains(fmt.Sprint(err), "older") {
			t.Errorf("after change %d, an older bundle: %v", failAt, err)
		}
		if err := w.apply(path); err != nil || strings.Join(w.changes, " ") != "load load load h2 h3 h1 files" {
			t.Errorf("with a failure at change %d: %q, %v", failAt, w.changes, err)
		}
	}
}

func TestAPeerThatIsAwayIsServedLater(t *testing.T) {
	w := newWorld(t)
	path := w.pack(1, "2.0.0", "app:base", "")
	w.peers[2].Alive, w.peers[2].State = false, "dead"
	w.expect(path, "", "h3 cannot be updated")
	w.site.KeepVersion = true
	w.expect(path, "load load files", "")
	w.peers[2].Alive, w.site.KeepVersion = true, false
	w.expect(path, "load h2 h3 h1 files", "")
}

func TestASiteWithoutKeysKeepsItsVersion(t *testing.T) {
	w := newWorld(t)
	if err := w.site.Trust.Set(t.Context(), w.key.Public(), false); err != nil {
		t.Fatal(err)
	}
	w.expect(w.pack(1, "2.0.0", "app:base", ""), "load load load files", "")
}

func TestOnlyTheLastOldPeerIsUpdated(t *testing.T) {
	w := newWorld(t)
	w.peers[1].Version, w.peers[2].Version = "0.4.0", "0.4.0"
	path := w.pack(1, "1.0.0", "app:base", "")
	w.expect(path, "", "Upgrade all peers to 0.5.0")
	w.peers[1].Version = "1.0.0"
	w.expect(path, "load load load h3 files", "")
}

// A site that is restored from a backup knows its serial number, and has no images.
func TestImagesComeAgain(t *testing.T) {
	w := newWorld(t)
	one := w.pack(1, "1.0.0", "app:base.one", "")
	two := w.pack(2, "1.0.0", "app:base.two", one)
	w.expect(one, "load load load files", "")
	w.expect(two, "load load load files", "")
	clear(w.has)
	w.site.ImagesOnly = true
	w.expect(one, "load load load", "")
	w.expect(two, "load load load", "")
	w.expect(two, "", "")
	w.expect(newWorld(t).pack(3, "1.0.0", "app:three", ""), "", "trusts only")
	w.site.ImagesOnly = false
	w.expect(one, "", "older than bundle 2")
}
