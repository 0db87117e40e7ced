package survey

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/types"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/compose/facts"
	"github.com/rundigitalplatform/rookery/apps/compose/images"
)

const (
	webImage = "reg.test/team/web:latest"
	gpu      = "nvidia.com/gpu=all"
)

// site is two peers, of which h2 has /media and a GPU, and a registry with one image.
type site struct {
	t        *testing.T
	api      *fake.Clientset
	peers    []facts.Peer
	refusal  error
	registry facts.Image
	surveys  int
}

func newSite(t *testing.T) *site {
	t.Setenv("REGISTRY_AUTH_FILE", filepath.Join(t.TempDir(), "auth.json"))
	s := &site{t: t, api: fake.NewClientset(), registry: facts.Image{ID: "one", Digest: "index1"}}
	for _, name := range []string{"h1", "h2"} {
		s.peers = append(s.peers, facts.Peer{Name: name, Version: "2", Self: name == "h1", Images: map[string]facts.Image{}})
	}
	s.peers[1].Paths, s.peers[1].Devices = map[string]facts.File{"/media": {Type: fs.ModeDir}}, []string{gpu}
	return s
}

func (s *site) Survey(_ context.Context, _ string, q facts.Question) (all []facts.Peer, _ error) {
	s.surveys++
	for _, p := range s.peers {
		have := p.Images
		if p.Images = map[string]facts.Image{}; !p.Answered() {
			p.Paths, p.Devices, have = nil, nil, nil
		}
		for _, ref := range q.Images {
			for name, image := range have {
				if ref == name || strings.HasSuffix(ref, "@"+image.Digest) {
					p.Images[ref] = image
				}
			}
		}
		all = append(all, p)
	}
	return all, s.refusal
}

func (s *site) Pull(_ context.Context, peer string, p facts.Pull) (facts.Image, error) {
	if s.registry.Private && !strings.Contains(string(p.Login), "s3cret") {
		return facts.Image{}, errors.New("unauthorized")
	}
	s.peers[slices.IndexFunc(s.peers, func(p facts.Peer) bool { return p.Name == peer })].Images[p.Ref] = s.registry
	return s.registry, nil
}

func (s *site) Remove(context.Context, string, facts.Removal) (facts.Removed, error) {
	return facts.Removed{}, errors.ErrUnsupported
}

func (s *site) Load(context.Context, string, io.Reader) error { return errors.ErrUnsupported }

func (s *site) take() *Survey {
	s.t.Helper()
	web := types.ServiceConfig{Name: "web"}
	web.Image = webImage
	o := Options{Namespace: "app", Local: "h1", Needs: compose.Needs{Paths: []string{"/media"}, Devices: []string{gpu}}}
	found, err := take(s.t.Context(), &types.Project{Name: "app", Services: types.Services{"web": web}}, o, s.api, s)
	if err != nil {
		s.t.Fatal(err)
	}
	return found
}

func (s *site) up() *Survey {
	s.t.Helper()
	found := s.take()
	if err := errors.Join(found.Provide(s.t.Context(), nil, images.Policy{}), found.Save(s.t.Context())); err != nil {
		s.t.Fatal(err)
	}
	return found
}

func wantFinding(t *testing.T, found *Survey, severity compose.Severity, text string) {
	t.Helper()
	if len(found.Findings) != 1 || found.Findings[0].Severity != severity || !strings.Contains(found.Findings[0].Message, text) {
		t.Errorf("the findings are %v, want one with %q", found.Findings, text)
	}
}

func pins(site compose.Site) string {
	return fmt.Sprint(site.Peers, site.Paths, site.Devices, site.Images)
}

func TestSecondUpAsksOnceAndWritesNothing(t *testing.T) {
	s := newSite(t)
	if missing := s.take().Missing(nil); !slices.Equal(missing, []string{"web"}) {
		t.Errorf("missing: %v", missing)
	}
	first := s.up()
	if first.Site.Images["web"].Reference != webImage+"@index1" || len(first.Site.Paths["/media"]) != 1 ||
		!slices.Equal(first.Site.Devices[gpu], []string{"h2"}) || first.Site.Local != "h1" {
		t.Fatalf("the site is %+v", first.Site)
	}
	s.api.ClearActions()
	s.surveys, s.registry = 0, facts.Image{ID: "two", Digest: "index2"}
	if second := s.up(); !reflect.DeepEqual(second.Site, first.Site) || s.surveys != 1 || len(second.Findings) > 0 {
		t.Errorf("after %d surveys it is %+v, with %v", s.surveys, second.Site, second.Findings)
	}
	for _, action := range s.api.Actions() {
		if action.GetVerb() != "get" && action.GetVerb() != "list" {
			t.Errorf("it did %v", action)
		}
	}
	if err := s.take().Pull(t.Context(), nil, images.PullOptions{}); err != nil {
		t.Fatal(err)
	}
	if ref := s.up().Site.Images["web"].Reference; ref != webImage+"@index2" {
		t.Errorf("after a pull it runs %s", ref)
	}
}

func TestWhatWasNotAnsweredChangesNoPin(t *testing.T) {
	for name, fault := range map[string]func(*site){
		"a peer is away":   func(s *site) { s.peers[1].Away = "it is dead" },
		"the image's peer": func(s *site) { s.peers[0].Away = "it is dead" },
		"a dead mount":     func(s *site) { s.peers[1].Paths, s.peers[1].Unknown = nil, map[string]string{"/media": "it hangs"} },
		"no administrator": func(s *site) { s.refusal = facts.ErrForbidden },
	} {
		s := newSite(t)
		before := pins(s.up().Site)
		s.registry = facts.Image{ID: "two", Digest: "index2"}
		fault(s)
		for range 2 {
			if after := pins(s.up().Site); after != before {
				t.Errorf("%s: %s, and it was %s", name, after, before)
			}
		}
	}
}

func TestWhatIsGoneIsForgotten(t *testing.T) {
	s := newSite(t)
	s.peers[1].Paths["/media"] = facts.File{Type: fs.ModeDir, Empty: true}
	s.up()
	s.peers[1].Paths, s.peers[1].Devices = nil, nil
	clear(s.peers[0].Images)
	found := s.take()
	if len(found.Site.Paths["/media"])+len(found.Site.Devices[gpu])+len(found.Site.Images) > 0 {
		t.Errorf("it still has %s", pins(found.Site))
	}
}

func TestGapsAreTold(t *testing.T) {
	for _, c := range []struct {
		fault    func(*site)
		severity compose.Severity
		text     string
	}{
		{func(s *site) { s.refusal = facts.ErrNotRookery }, compose.Refusal, "is not Rookery"},
		{func(s *site) { s.peers[1].Away = "it is dead" }, compose.Warning, "without the project's paths"},
		{func(s *site) { s.peers[1].Unknown = map[string]string{gpu: "bad YAML"} }, compose.Warning, "bad YAML"},
		{func(s *site) { s.refusal = facts.ErrForbidden }, compose.Warning, "paths, devices"},
	} {
		s := newSite(t)
		c.fault(s)
		wantFinding(t, s.take(), c.severity, c.text)
	}
	found, err := Take(t.Context(), &types.Project{Name: "app"}, Options{})
	if err != nil || found.Site.Files == nil {
		t.Fatalf("without a cluster: %+v, %v", found, err)
	}
	wantFinding(t, found, compose.Warning, "no cluster")
}

func TestLoginIsUsedOnlyIfNeeded(t *testing.T) {
	s := newSite(t)
	s.registry.Private = true
	if err := s.take().Provide(t.Context(), nil, images.Policy{}); err == nil || !strings.Contains(err.Error(), "docker login") {
		t.Errorf("without a login: %v", err)
	}
	file := os.Getenv("REGISTRY_AUTH_FILE")
	if err := os.WriteFile(file, []byte(`{"auths":{"reg.test":{"auth":"amFuZTpzM2NyZXQ="}}}`), 0o600); err != nil {
		t.Fatal(err)
	}
	found := s.up()
	secret := &v1.Secret{Data: map[string][]byte{}}
	secret.Name = found.Site.Images["web"].Login
	const want = `{"auths":{"reg.test/team/web":{"password":"s3cret","username":"jane"}}}`
	if secret.Data[v1.DockerConfigJsonKey] = found.Site.Logins[secret.Name]; string(found.Site.Logins[secret.Name]) != want {
		t.Fatalf("the logins are %q", found.Site.Logins)
	}

	public := newSite(t)
	t.Setenv("REGISTRY_AUTH_FILE", file)
	if logins := public.up().Site.Logins; len(logins) > 0 {
		t.Errorf("a public image has %q", logins)
	}

	_, err := s.api.CoreV1().Secrets("app").Create(t.Context(), secret, metav1.CreateOptions{})
	if err := errors.Join(err, os.Remove(file)); err != nil {
		t.Fatal(err)
	}
	if logins := s.up().Site.Logins; string(logins[secret.Name]) != want {
		t.Errorf("a machine without the login has %q", logins)
	}
}

// The record is in the project's namespace, whose users may write it.
func TestRecordGetsNobodyALogin(t *testing.T) {
	for name, reference := range map[string]string{"public": webImage, "of another repository": "reg.test/admin/vault"} {
		s := newSite(t)
		auth := `{"auths":{"reg.test":{"auth":"amFuZTpzM2NyZXQ="}}}`
		if err := os.WriteFile(os.Getenv("REGISTRY_AUTH_FILE"), []byte(auth), 0o600); err != nil {
			t.Fatal(err)
		}
		s.registry.Private = reference != webImage
		found := s.up()
		choice := found.catalog.Choices[webImage]
		choice.Reference, choice.Login = reference+"@index1", "mine"
		found.catalog.Choices[webImage] = choice
		if err := found.Save(t.Context()); err != nil {
			t.Fatal(err)
		}
		if logins := s.up().Site.Logins; len(logins) > 0 {
			t.Errorf("an image %s has the logins %q", name, logins)
		}
	}
}

func TestADiskThatIsNotMountedChangesNoPin(t *testing.T) {
	s := newSite(t)
	s.peers[0].Paths = map[string]facts.File{"/media": {Type: fs.ModeDir, Empty: true}}
	before := pins(s.up().Site)
	s.peers[1].Paths = s.peers[0].Paths
	if found := s.up(); pins(found.Site) != before || len(found.Findings) > 0 {
		t.Errorf("with an empty mount point: %s, %v", pins(found.Site), found.Findings)
	}
	s.peers[1].Paths = nil
	found := s.up()
	if wantFinding(t, found, compose.Warning, "h2 had files in /media"); pins(found.Site) != before || found.Site.Created != nil {
		t.Errorf("without the directory: %+v", found.Site)
	}
	s.peers[0].Paths = map[string]facts.File{"/media": {Type: fs.ModeDir}}
	if paths := s.up().Site.Paths["/media"]; len(paths) != 1 || paths["h1"].Type != fs.ModeDir {
		t.Errorf("after the files were moved: %v", paths)
	}
}

func TestACreatedDirectoryIsRemembered(t *testing.T) {
	s := newSite(t)
	created := s.peers[1].Paths
	s.peers[1].Paths = nil
	s.up()
	s.peers[1].Paths = created
	if site := s.up().Site; !slices.Equal(site.Created, []string{"/media"}) {
		t.Errorf("created: %v", site.Created)
	}
}

func TestCreatedPathStaysWithItsPeer(t *testing.T) {
	s := newSite(t)
	s.peers[1].Paths = nil
	found := s.up()
	found.Expect(map[string]string{"/media": "h2"})
	if err := found.Save(t.Context()); err != nil {
		t.Fatal(err)
	}
	s.peers[1].Away = "it is dead"
	if has := s.take().Site.Paths["/media"]; len(has) != 1 || !has["h2"].Type.IsDir() {
		t.Errorf("the path is on %v, want it on h2", has)
	}
}
