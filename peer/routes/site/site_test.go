package site

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/compose/facts"
	"github.com/rundigitalplatform/rookery/node/images"
	"github.com/rundigitalplatform/rookery/runtime"
)

// store has the images that were pulled.
type store struct{ refs []string }

func (s *store) PinImage(_ context.Context, ref string) (images.Pinned, error) {
	if ref == "broken" {
		return images.Pinned{}, runtime.ErrUnavailable
	}
	if !slices.Contains(s.refs, ref) {
		return images.Pinned{}, runtime.ErrNotFound
	}
	return images.Pinned{Image: runtime.Image{ID: "id", Exposed: []string{"443/tcp", "53/udp", "80"}}}, nil
}

func (s *store) PullImage(_ context.Context, ref string, secret *v1.Secret) error {
	if ref == "offline" {
		return runtime.ErrUnreachable
	}
	if secret == nil {
		return errors.New("unauthorized")
	}
	s.refs = append(s.refs, ref)
	return nil
}

func (s *store) TakeImage(context.Context, string) error { return runtime.ErrNotFound }

// cluster returns a client of h1. h2 is like it, h3 has an older version, h4 is dead, and h5 is a witness.
func cluster(t *testing.T) *facts.Client {
	servers := map[string]*httptest.Server{"h3": httptest.NewServer(http.NotFoundHandler())}
	for _, name := range []string{"h1", "h2"} {
		site := &Server{Self: name, Images: &store{}}
		site.Peers = func() []adminapi.PeerInfo {
			return []adminapi.PeerInfo{{Name: "h2", State: adminapi.Alive}, {Name: "h1", State: adminapi.Alive},
				{Name: "h3", State: adminapi.Alive}, {Name: "h4", State: adminapi.Dead}, {Name: "h5", Witness: true}}
		}
		site.Remote = func(peer string) (*adminapi.Client, error) {
			return &adminapi.Client{Base: servers[peer].URL, HTTP: servers[peer].Client()}, nil
		}
		servers[name] = httptest.NewServer((&adminapi.Server{Site: site, Log: slog.New(slog.DiscardHandler)}).Handler())
	}
	for _, server := range servers {
		t.Cleanup(server.Close)
	}
	return &facts.Client{Base: servers["h1"].URL, HTTP: servers["h1"].Client()}
}

func TestAnUnreachableRegistryIsToldFromARefusal(t *testing.T) {
	client := cluster(t)
	for ref, want := range map[string]bool{"offline": true, "web": false} {
		if _, err := client.Pull(t.Context(), "h2", facts.Pull{Ref: ref, From: facts.Registry}); facts.Unreachable(err) != want {
			t.Errorf("%s: %v", ref, err)
		}
	}
}

func TestOnePeerAnswersForAll(t *testing.T) {
	client := cluster(t)
	pull := facts.Pull{Ref: "web", From: facts.Registry}
	if _, err := client.Pull(t.Context(), "h2", pull); fmt.Sprint(err) != "unauthorized" {
		t.Errorf("a pull without a login: %v", err)
	}
	pull.Login = []byte("{}")
	if image, err := client.Pull(t.Context(), "h2", pull); !slices.Equal(image.Ports, []int32{80, 443}) {
		t.Fatalf("pulled %+v, %v", image, err)
	}
	answers, err := client.Survey(t.Context(), "", facts.Question{Images: []string{"web", "broken"}, Paths: []string{"relative"}})
	var have []string
	for _, p := range answers {
		have = append(have, fmt.Sprintf("%s self=%v images=%d unknown=%d %s",
			p.Name, p.Self, len(p.Images), len(p.Unknown), p.Away))
	}
	if want := []string{
		"h1 self=true images=0 unknown=2 ", "h2 self=false images=1 unknown=2 ",
		"h3 self=false images=0 unknown=0 the server is not Rookery", "h4 self=false images=0 unknown=0 it is dead",
	}; !slices.Equal(have, want) {
		t.Errorf("%v\n%s", err, strings.Join(have, "\n"))
	}
}

func write(t *testing.T, dir string, files map[string]string) {
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func TestPaths(t *testing.T) {
	dir, empty := t.TempDir(), t.TempDir()
	write(t, dir, map[string]string{"file": ""})
	if err := errors.Join(os.Symlink(empty, dir+"/link"), os.Symlink("nowhere", dir+"/dangling")); err != nil {
		t.Fatal(err)
	}
	paths := []string{dir, dir + "/file", dir + "/link", dir + "/dangling", dir + "/file/below", "/dev/null"}
	answer := new(Server).look(t.Context(), facts.Question{Paths: paths})
	want := map[string]facts.File{
		dir: {Type: fs.ModeDir}, dir + "/file": {}, dir + "/link": {Type: fs.ModeDir, Empty: true},
		"/dev/null": {Type: fs.ModeDevice | fs.ModeCharDevice},
	}
	if !reflect.DeepEqual(answer.Paths, want) || len(answer.Unknown) > 0 {
		t.Errorf("%+v, unknown: %v", answer.Paths, answer.Unknown)
	}
}

func TestCDIDevices(t *testing.T) {
	dir := t.TempDir()
	write(t, dir, map[string]string{
		"nvidia.yaml": "kind: nvidia.com/gpu\ndevices:\n- name: 0\n- name: all\n",
		"npu.json":    `{"kind":"vendor.test/npu","devices":[{"name":"a"}]}`, "notes.txt": "{",
	})
	names := []string{"nvidia.com/gpu=0", "nvidia.com/gpu=all", "vendor.test/npu=a", "vendor.test/npu=b"}
	for unknown := range 2 {
		a := &answer{Peer: facts.Peer{Unknown: map[string]string{}}}
		if lookAtDevices(names, []string{dir, dir + "/none"}, a); !slices.Equal(a.Devices, names[:3]) || len(a.Unknown) != unknown {
			t.Errorf("it has %v, unknown: %v", a.Devices, a.Unknown)
		}
		write(t, dir, map[string]string{"torn.json": "{"})
	}
}
