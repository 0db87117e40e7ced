package node

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	goruntime "runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	"k8s.io/kubernetes/pkg/credentialprovider"

	"github.com/rundigitalplatform/rookery/internal/stall"
	"github.com/rundigitalplatform/rookery/node/images"
	"github.com/rundigitalplatform/rookery/runtime"
	"github.com/rundigitalplatform/rookery/runtime/memory"
	"github.com/rundigitalplatform/rookery/test/image"
	"github.com/rundigitalplatform/rookery/test/registry"
)

func must[T any](value T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
}

// copySite is two peers with a Podman each, and their registry.
type copySite struct {
	reg  *registry.Registry
	at   string
	a, b *images.Manager
	free atomic.Int64 // of 1 GiB
}

// ran tells b that a workload runs an image, by its imageID.
func (s *copySite) ran(t *testing.T, ref, imageID string) images.Use {
	use := images.Use{Workload: "n/deployment/" + t.Name(), Ref: ref}
	s.b.Reread(t.Context())
	s.b.NoteRuns(map[images.Use]images.Run{use: {Image: imageID}}, false, []images.Use{use})
	return use
}

func TestCopiesOnPodman(t *testing.T) {
	s := &copySite{reg: &registry.Registry{}}
	s.free.Store(1 << 30)
	at, peers := twoPeers(t, s.reg, func() (images.Disk, error) { return images.Disk{Total: 1 << 30, Free: s.free.Load()}, nil })
	s.at, s.a, s.b = at, peers["a"], peers["b"]
	t.Run("the very image", s.veryImage)
	t.Run("progress", s.progress)
	t.Run("logins", s.logins)
	t.Run("fetched ahead", s.prefetched)
	t.Run("architectures", s.architectures)
	t.Run("digests of an archive", s.digests)
	t.Run("answers of a registry", s.answers)
}

func (s *copySite) veryImage(t *testing.T) {
	ctx, ref := t.Context(), s.at+"/team/app:latest"
	must(s.reg.Push("team/app:latest", randomImage(t, "x:1", 1000, nil)))(t)
	old := must(s.b.Pull(ctx, ref, nil))(t)
	digest := must(s.reg.Push("team/app:latest", randomImage(t, "x:1", 2*copyRate, nil)))(t)
	want := must(s.a.Pull(ctx, ref, nil))(t)
	use := s.ran(t, ref, s.at+"/team/app@"+digest)
	if got, here := s.b.Here(use, true, nil); here {
		t.Errorf("the older image %s counts", got.ID)
	}
	s.free.Store(1 << 30 * 17 / 100)
	if err := s.b.Copy(ctx, use, nil, true); !errors.Is(err, images.ErrNoRoom) {
		t.Errorf("on a disk that is 83 %% full: %v", err)
	}
	s.free.Store(1 << 30)
	began, sent := time.Now(), s.reg.Sent()
	if err := s.b.Copy(ctx, use, nil, true); err != nil || time.Since(began) < 1900*time.Millisecond || s.reg.Sent() != sent {
		t.Errorf("copied in %v, %d bytes from the registry: %v", time.Since(began), s.reg.Sent()-sent, err)
	}
	if got, _ := s.b.Here(use, true, nil); got.ID != want.ID || s.b.Named(ref, got) != want.ID {
		t.Errorf("here is %+v, want %s", got, want.ID)
	}
	if tagged := must(s.b.Lookup(ctx, ref))(t); tagged.ID != old.ID {
		t.Error("the copy has taken another image's name")
	}
	if got := must(s.b.Current(ctx, ref, nil, true))(t); got.ID != want.ID {
		t.Errorf("while the registry answers, a pod gets %s", got.ID)
	}
}

func (s *copySite) progress(t *testing.T) {
	must(s.reg.Push("team/long:1", randomImage(t, "x:1", 1000, nil)))(t)
	var told atomic.Bool
	must(s.a.Pull(stall.OnProgress(t.Context(), func() { told.Store(true) }), s.at+"/team/long:1", nil))(t)
	if !told.Load() {
		t.Error("Podman's pull has reported no progress")
	}
}

func secretLogin() []credentialprovider.TrackedAuthConfig {
	return []credentialprovider.TrackedAuthConfig{*credentialprovider.NewTrackedAuthConfig(&credentialprovider.AuthConfig{Username: "u", Password: "p"},
		&credentialprovider.CredentialSource{Secret: &credentialprovider.SecretCoordinates{UID: "1", Namespace: "n", Name: "s"}})}
}

func (s *copySite) prefetched(t *testing.T) {
	ctx, ref, login := t.Context(), s.at+"/ahead/app:1", secretLogin()
	s.reg.Set("ahead/", registry.Rule{User: "u", Password: "p"})
	must(s.reg.Push("ahead/app:1", randomImage(t, "x:1", 1000, nil)))(t)
	id := must(s.a.Pull(ctx, ref, login))(t).ID
	if _, err := s.b.TakeKept(ctx, ref, login); !errors.Is(err, runtime.ErrNotFound) {
		t.Errorf("of an image that was only pulled: %v", err)
	}
	s.a.Keep(id, "shop", "1")
	if _, err := s.b.TakeKept(ctx, ref, nil); !errors.Is(err, runtime.ErrNotFound) {
		t.Errorf("without the login: %v", err)
	}
	if got := must(s.b.TakeKept(ctx, ref, login))(t); got.ID != id || s.b.Allowed(ref, id, nil) || !s.b.Allowed(ref, id, login) {
		t.Errorf("got %s, want %s for the login alone", got.ID, id)
	}
}

func (s *copySite) logins(t *testing.T) {
	ctx, ref := t.Context(), s.at+"/secret/app:1"
	s.reg.Set("secret/", registry.Rule{User: "u", Password: "p"})
	login := secretLogin()
	digest := must(s.reg.Push("secret/app:1", randomImage(t, "x:1", 1000, nil)))(t)
	id := must(s.a.Pull(ctx, ref, login))(t).ID
	use := s.ran(t, ref, s.at+"/secret/app@"+digest)
	if err := s.b.Copy(ctx, use, nil, true); !errors.Is(err, images.ErrNoPeer) || !strings.Contains(err.Error(), "login") {
		t.Errorf("without the login: %v", err)
	}
	if err := s.b.Copy(ctx, use, login, true); err != nil {
		t.Fatal(err)
	}
	_, with := s.b.Here(use, true, []string{"s"})
	_, without := s.b.Here(use, true, []string{"other"})
	if _, err := s.b.TakeLast(ctx, use, nil); err == nil || !with || without || s.b.Allowed(ref, id, nil) || !s.b.Allowed(ref, id, login) {
		t.Errorf("the copy is not for the login alone: with it %v, without %v, %v", with, without, err)
	}
}

// index pushes an image for this machine and one for s390x, and returns the digests of these and of their index.
func (s *copySite) index(t *testing.T, repository string) (native, foreign, index string) {
	push := func(arch string) string {
		var archive bytes.Buffer
		spec := image.Spec{Names: []string{"x:1"}, Arch: arch, Files: []image.File{{Path: "/f", Data: []byte(repository)}}}
		if err := image.Write(&archive, spec); err != nil {
			t.Fatal(err)
		}
		return must(s.reg.Push(repository+":"+arch, &archive))(t)
	}
	native, foreign = push(goruntime.GOARCH), push("s390x")
	return native, foreign, must(s.reg.PushIndex(repository+":1", map[string]string{goruntime.GOARCH: native, "s390x": foreign}))(t)
}

// archive is an OCI archive of a manifest that the registry has; beside it are the blobs of others.
func (s *copySite) archive(t *testing.T, repository, name, top string, others ...string) io.Reader {
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	add := func(name string, data []byte) {
		if err := w.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: int64(len(data))}); err != nil {
			t.Fatal(err)
		}
		must(w.Write(data))(t)
	}
	get := func(kind, digest string) ([]byte, string) {
		resp := must(http.Get("http://" + s.at + "/v2/" + repository + "/" + kind + "/" + digest))(t)
		defer resp.Body.Close()
		data := must(io.ReadAll(resp.Body))(t)
		add("blobs/sha256/"+strings.TrimPrefix(digest, "sha256:"), data)
		return data, resp.Header.Get("Content-Type")
	}
	for _, digest := range append(others, top) {
		data, kind := get("manifests", digest)
		for _, blob := range strings.Split(string(data), `"`) {
			if strings.HasPrefix(blob, "sha256:") && !strings.Contains(kind, "index") {
				get("blobs", blob)
			}
		}
		if digest == top {
			add("index.json", fmt.Appendf(nil, `{"schemaVersion":2,"manifests":[{"mediaType":%q,"digest":%q,"size":%d,`+
				`"annotations":{"org.opencontainers.image.ref.name":%q}}]}`, kind, top, len(data), name))
		}
	}
	add("oci-layout", []byte(`{"imageLayoutVersion":"1.0.0"}`))
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return &out
}

// a pretends to be of another architecture, by an image that it has loaded.
func (s *copySite) architectures(t *testing.T) {
	ctx, ref := t.Context(), s.at+"/team/both:1"
	native, foreign, index := s.index(t, "team/both")
	must(s.a.Load(ctx, s.archive(t, "team/both", ref, foreign)))(t)
	use := s.ran(t, ref, s.at+"/team/both@"+foreign)
	if err := s.b.Copy(ctx, use, nil, true); !errors.Is(err, images.ErrArchitecture) {
		t.Errorf("without an index: %v", err)
	}
	must(s.a.Load(ctx, s.archive(t, "team/both", ref, foreign, index)))(t)
	s.reg.Set("team/both", registry.Rule{Status: 503})
	if err := s.b.Copy(ctx, use, nil, true); !errors.Is(err, images.ErrRegistry) {
		t.Errorf("without the registry: %v", err)
	}
	s.reg.Set("team/both", registry.Rule{})
	if err := s.b.Copy(ctx, use, nil, true); err != nil {
		t.Fatal(err)
	}
	if got, _ := s.b.Here(use, true, nil); !slices.Contains(got.Digests, s.at+"/team/both@"+native) {
		t.Errorf("here is %+v, want %s", got, native)
	}
}

func (s *copySite) digests(t *testing.T) {
	for repository, name := range map[string]string{"team/named": s.at + "/team/named:1", "team/unnamed": ""} {
		native, _, index := s.index(t, repository)
		must(s.a.Load(t.Context(), s.archive(t, repository, name, index, native)))(t)
		for _, digest := range []string{"@" + index, "@" + native, ":1@" + index} {
			ref := s.at + "/" + repository + digest
			got := must(s.a.Lookup(t.Context(), ref))(t)
			if !s.a.Allowed(ref, got.ID, nil) {
				t.Errorf("%s is not everybody's", ref)
			}
			s.reg.Set(repository, registry.Rule{Status: 503})
			if taken := must(s.b.Get(t.Context(), ref, nil))(t); taken.ID != got.ID {
				t.Errorf("%s is %s on the other peer, want %s", ref, taken.ID, got.ID)
			}
		}
	}
}

func (s *copySite) answers(t *testing.T) {
	for status, want := range map[int]bool{0: false, 401: false, 403: false, 404: false, 429: true, 500: true, 503: true} {
		s.reg.Set("timeout/denied", registry.Rule{Status: status})
		_, err := s.b.Current(t.Context(), s.at+"/timeout/denied:timeout", nil, true)
		if errors.Is(err, runtime.ErrUnreachable) != want {
			t.Errorf("asked, status %d: %v", status, err)
		}
		if status == 429 {
			continue // Podman tries for a minute
		}
		if _, err = s.b.Pull(t.Context(), s.at+"/timeout/denied:timeout", nil); errors.Is(err, runtime.ErrUnreachable) != want {
			t.Errorf("pulled, status %d: %v", status, err)
		}
	}
}

// A container that crashes, and the pod that replaces its own, start without the registry: unless that refuses them.
func TestLastImageWithoutRegistry(t *testing.T) {
	inWorld(t, func(w *world) {
		registryAnswers := func(err error) {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.pull = func(context.Context, string, *runtime.RegistryAuth) error { return err }
		}
		var starts atomic.Int32
		w.script["web"] = func(ctx context.Context, p memory.Process) int {
			if starts.Add(1) == 1 {
				registryAnswers(runtime.ErrUnreachable)
				return 1
			}
			return untilStopped(ctx, p)
		}
		replica := func(name, owner string) *v1.Pod {
			return w.create(strings.Replace(app(name, "Always"), "metadata: {", "metadata: {ownerReferences: [{kind: ReplicaSet, name: "+owner+", controller: true}], ", 1))
		}
		a := replica("a", "app")
		w.sleep(20 * time.Second)
		w.wantEvents("a", `Warning RegistryUnreachable The registry of "reg.test/team/app:1" cannot be reached, so the image that this workload last ran is used (sha256:3): the registry cannot be reached`)
		if lacks := w.agent.LacksImage(a); lacks != "" || starts.Load() != 2 {
			t.Errorf("%d starts, and it lacks %q", starts.Load(), lacks)
		}
		w.stop()
		w.start()
		replica("b", "app")
		w.expect("b", "Running ready=True web:running")
		stranger := replica("c", "other")
		w.sleep(5 * time.Second)
		if lacks := w.agent.LacksImage(stranger); lacks != "reg.test/team/app:1: no pod of the workload has run it yet" {
			t.Errorf("another workload lacks %q", lacks)
		}
		registryAnswers(errors.New("unauthorized"))
		replica("d", "app")
		if w.sleep(5 * time.Second); starts.Load() != 3 {
			t.Errorf("%d starts: another workload, or one that was refused, has the image", starts.Load())
		}
	})
}
