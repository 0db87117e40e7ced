package adopt

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/types"
	v1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/apps/compose/fill"
	volumes "github.com/rundigitalplatform/rookery/volume"
)

// docker has the project app: the service db with the volumes app_data, shared (external), and one without a name.
type docker struct {
	dir, socket string
	state       string // of db's container; empty: it has none
	stranger    bool   // a container of another project runs on app_data
	info        map[string]any
}

func (d *docker) start(t *testing.T) *docker {
	dir, err := os.MkdirTemp("", "engine") // the path of a socket has to be short
	if err != nil {
		t.Fatal(err)
	}
	d.dir, d.socket = dir, filepath.Join(dir, "docker.sock")
	for _, name := range []string{"app_data", "shared", "abc123"} {
		err = errors.Join(err, os.MkdirAll(filepath.Join(dir, name, "_data", "files"), 0o700))
	}
	listener, failed := net.Listen("unix", d.socket)
	if err := errors.Join(err, failed); err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if answer := d.answer(r); r.Method != http.MethodGet {
			t.Errorf("the engine got %s %s", r.Method, r.URL)
		} else if answer == nil {
			http.NotFound(w, r)
		} else if err := json.NewEncoder(w).Encode(answer); err != nil {
			t.Error(err)
		}
	})}
	go server.Serve(listener)
	t.Cleanup(func() { server.Close(); os.RemoveAll(dir) })
	return d
}

func (d *docker) answer(r *http.Request) any {
	db := container{ID: "c1", Names: []string{"/app-db-1"}, ImageID: "sha256:old", State: d.state,
		Labels: map[string]string{serviceLabel: "db"},
		Mounts: []mount{{Name: "app_data", Destination: "/data"}, {Name: "abc123", Destination: "/data/cache"}}}
	switch name, isVolume := strings.CutPrefix(r.URL.Path, "/volumes/"); {
	case isVolume && isDir(filepath.Join(d.dir, name)):
		return volume{Driver: "local", Mountpoint: filepath.Join(d.dir, name, "_data")}
	case name == "/networks/home":
		return json.RawMessage(`{"Driver": "macvlan", "Options": {"parent": "eth0"},
			"IPAM": {"Config": [{"Subnet": "192.168.1.0/24", "Gateway": "192.168.1.9"}]}}`)
	case name == "/info":
		return d.info
	case name == "/containers/json" && d.stranger && strings.Contains(r.URL.RawQuery, "app_data"):
		return []container{{Names: []string{"/backup"}, State: "running"}}
	case name == "/containers/json" && d.state != "" && strings.Contains(r.URL.Query().Get("filters"), "project=app"):
		return []container{db}
	case name == "/containers/json":
		return []container{}
	case name == "/containers/c1/json":
		return db
	case name == "/images/old/json":
		return image{ID: "old"}
	case name == "/images/postgres/json":
		return image{ID: "sha256:new"}
	}
	return nil
}

func model() *types.Project {
	db := types.ServiceConfig{Name: "db"}
	db.Image = "postgres"
	return &types.Project{Name: "app", Services: types.Services{"db": db},
		Volumes: types.Volumes{"data": {Name: "app_data"}, "shared": {Name: "shared", External: true}}}
}

func claim(name, kind, source string) *v1.PersistentVolumeClaim {
	c := &v1.PersistentVolumeClaim{}
	c.Name, c.Namespace, c.Annotations = name, "app", map[string]string{alias.SourceAnnotation: source}
	c.Labels = map[string]string{compose.ProjectLabel: "app", alias.KindLabel: kind}
	return c
}

func newPlan() *compose.Plan {
	plan := &compose.Plan{Namespace: "app"}
	plan.Objects = append(plan.Objects, claim("data", alias.Named, "app_data"),
		claim("shared", alias.Named, "shared"), claim("db-cache", alias.Anonymous, "db:/data/cache"))
	return plan
}

func amended(t *testing.T, place string, api *fake.Clientset) (*Adoption, *compose.Plan) {
	t.Helper()
	original, err := Find(t.Context(), model(), []string{place})
	if err != nil {
		t.Fatal(err)
	}
	plan := newPlan()
	a, err := original.Begin(t.Context(), fill.Filler{API: api}, "app")
	if err := errors.Join(err, a.Amend(t.Context(), plan)); err != nil {
		t.Fatal(err)
	}
	return a, plan
}

func wantFinding(t *testing.T, plan *compose.Plan, severity compose.Severity, text string) {
	t.Helper()
	if !slices.ContainsFunc(plan.Findings, func(f compose.Finding) bool {
		return f.Severity == severity && strings.Contains(f.String(), text)
	}) {
		t.Errorf("no finding has %q: %v", text, plan.Findings)
	}
}

func TestStoppedProjectIsTakenWithItsVolumesAndImages(t *testing.T) {
	d := (&docker{state: "exited"}).start(t)
	a, plan := amended(t, "unix://"+d.socket, fake.NewClientset())
	var fills []string
	for _, f := range plan.Fills {
		fills = append(fills, f.Claim+strings.TrimPrefix(f.Source, d.dir))
	}
	if have := fmt.Sprint(fills); have != "[data/app_data/_data shared/shared/_data db-cache/abc123/_data]" || len(plan.Findings) > 0 {
		t.Errorf("it fills %s, with %v", have, plan.Findings)
	}
	for _, object := range plan.Objects {
		c := object.(*v1.PersistentVolumeClaim)
		if !adopted(c) || compose.Disposable(c) == (c.Name == "shared") {
			t.Errorf("the claim is %+v", c.ObjectMeta)
		}
	}
	if a.Model().Volumes["shared"].External || !a.model.Volumes["shared"].External {
		t.Error("the external volume gets no claim, or the project was changed")
	}
	if all, err := a.Images(t.Context()); all["db"].ID != "sha256:old" {
		t.Errorf("the images are %+v: %v", all, err)
	}
}

func TestWhatMayWriteIsRefused(t *testing.T) {
	for want, d := range map[string]*docker{
		"in use by app-db-1": {state: "paused"}, "in use by backup": {state: "exited", stranger: true},
	} {
		if _, err := Find(t.Context(), model(), []string{d.start(t).socket}); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

func TestExactlyOnePlaceHasTheProject(t *testing.T) {
	one, two, none := new(docker).start(t).socket, new(docker).start(t).socket, filepath.Join(t.TempDir(), "none.sock")
	for want, places := range map[string][]string{
		"<nil>": {none, one, t.TempDir()}, "choose one with --from": {one, two}, "no such file": {none},
		"has no containers and no volumes": {t.TempDir()}, "not a socket of this machine": {"ssh://other"},
	} {
		if _, err := Find(t.Context(), model(), places); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%v: %v, want %q", places, err, want)
		}
	}
}

func TestWhatCannotBeTakenIsTold(t *testing.T) {
	_, plan := amended(t, new(docker).start(t).dir, fake.NewClientset())
	wantFinding(t, plan, compose.Warning, "not checked that the project is stopped")
	wantFinding(t, plan, compose.Warning, "no volume for db:/data/cache")

	_, plan = amended(t, new(docker).start(t).socket, fake.NewClientset(claim("data", alias.Named, "app_data")))
	wantFinding(t, plan, compose.Refusal, "volumes.data: the claim data exists with data of its own")
}

func TestPlainUpNoticesOldVolumesAndAnInterruptedAdoption(t *testing.T) {
	d, waiting := new(docker).start(t), claim("data", alias.Named, "app_data")
	notice := func(place string, claims map[string]*v1.PersistentVolumeClaim) *compose.Plan {
		plan := newPlan()
		if err := Notice(t.Context(), fill.Filler{API: fake.NewClientset()}, model(), plan, claims, []string{place}); err != nil {
			t.Fatal(err)
		}
		return plan
	}
	for _, place := range []string{d.dir, d.socket} {
		wantFinding(t, notice(place, nil), compose.Warning, "volumes.data: it begins empty")
		wantFinding(t, notice(place, nil), compose.Warning, "delete pvc data`") // and no other volume
	}
	claims := map[string]*v1.PersistentVolumeClaim{"data": waiting, "shared": claim("shared", alias.Named, "shared")}
	if plan := notice(d.dir, claims); len(plan.Findings) > 0 {
		t.Errorf("a second up says %v", plan.Findings)
	}
	waiting.Annotations[volumes.ImportAnnotation] = volumes.ImportFirst
	wantFinding(t, notice(d.dir, claims), compose.Refusal, "interrupted adoption")
}

func TestOwnersAreThoseThatTheContainersSaw(t *testing.T) {
	for host, info := range map[int]map[string]any{
		os.Getuid(): {"Rootless": true},
		231072:      {"SecurityOptions": []string{"name=userns"}, "DockerRootDir": "/var/lib/docker/231072.231072"},
	} {
		_, plan := amended(t, (&docker{info: info}).start(t).socket, fake.NewClientset())
		if owners := plan.Fills[0].Owners; owners == nil || owners.Users.Inside(host) != 0 {
			t.Errorf("%v: %d is not root in %+v", info, host, owners)
		}
	}
	ids := idMap(1000, &user.User{Username: "jane", Uid: "1000"}, "joe:100000:65536\n1000:300000:10\njane:165536:1000\n# x\n")
	for host, want := range map[int]int{1000: 0, 165536: 1, 166534: 999, 300001: 1002, 100000: 100000} {
		if have := ids.Inside(host); have != want {
			t.Errorf("%d is %d, want %d", host, have, want)
		}
	}
}

func TestSavedImageGetsOnlyItsNewName(t *testing.T) {
	var saved, renamed bytes.Buffer
	w := tar.NewWriter(&saved)
	for _, entry := range []string{"blob=1", "index.json={}", `manifest.json=[{"Config":"blob","RepoTags":["postgres:16"]}]`} {
		name, text, _ := strings.Cut(entry, "=")
		err := w.WriteHeader(&tar.Header{Name: name, Size: int64(len(text))})
		if _, failed := w.Write([]byte(text)); errors.Join(err, failed) != nil {
			t.Fatal(err, failed)
		}
	}
	if err := errors.Join(w.Close(), rename(tar.NewWriter(&renamed), tar.NewReader(&saved), "localhost/x:1")); err != nil {
		t.Fatal(err)
	}
	in := tar.NewReader(&renamed)
	for _, want := range []string{"1", `[{"Config":"blob","RepoTags":["localhost/x:1"]}]`} {
		_, err := in.Next()
		if text, _ := io.ReadAll(in); string(text) != want {
			t.Errorf("%s, want %s: %v", text, want, err)
		}
	}
}

func TestAnExternalMacvlanIsToldByItsDriver(t *testing.T) {
	a, plan := amended(t, (&docker{state: "exited"}).start(t).socket, fake.NewClientset())
	a.model.Networks = types.Networks{"n": {Name: "home", External: true}, "gone": {Name: "gone", External: true}}
	a.model.Services = types.Services{"db": {ContainerSpec: types.ContainerSpec{Networks: map[string]*types.ServiceNetworkConfig{"n": nil}}}}
	const declared = `{driver: macvlan, driver_opts: {parent: "eth0"}, ipam: {config: [{subnet: "192.168.1.0/24", gateway: "192.168.1.9"}]}}`
	through := func(gateway string) *compose.Plan {
		plan := &compose.Plan{OnLAN: []compose.LANAddress{
			{Service: "db", Network: "home", Address: netip.MustParseAddr("192.168.1.5"), Gateway: netip.MustParseAddr(gateway)},
		}}
		if err := a.checkNetworks(t.Context(), plan); err != nil {
			t.Fatal(err)
		}
		return plan
	}
	wantFinding(t, through("192.168.1.1"), compose.Refusal, declared)
	same := through("192.168.1.9")
	wantFinding(t, same, compose.Warning, "another address than 192.168.1.5")
	if wantFinding(t, same, compose.Note, "set mac_address"); len(same.Findings) > 2 {
		t.Errorf("with an address there: %v", same.Findings)
	}
	if err := a.checkNetworks(t.Context(), plan); err != nil {
		t.Fatal(err)
	}
	wantFinding(t, plan, compose.Warning, "home is a macvlan network")
	if !slices.Equal(plan.Unreached, []string{compose.OnNetwork("home")}) {
		t.Errorf("unreached are %q", plan.Unreached)
	}
}
