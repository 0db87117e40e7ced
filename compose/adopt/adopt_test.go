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
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/types"
	v1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/rundigitalplatform/rookery/compose"
	"github.com/rundigitalplatform/rookery/compose/fill"
	volumes "github.com/rundigitalplatform/rookery/volume"
)

// docker has the project app: the service db with the volumes app_data, shared (external), and one without a name.
type docker struct {
	dir, socket string
	state       string // of db's container; empty: it has none
	stranger    bool   // a container of another project runs on app_data
	rootless    bool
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
	case name == "/info":
		return map[string]bool{"Rootless": d.rootless}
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
	c.Name, c.Namespace, c.Annotations = name, "app", map[string]string{compose.SourceAnnotation: source}
	c.Labels = map[string]string{compose.ProjectLabel: "app", compose.ClaimLabel: kind}
	return c
}

func newPlan() *compose.Plan {
	plan := &compose.Plan{Namespace: "app"}
	plan.Objects = append(plan.Objects, claim("data", compose.NamedClaim, "app_data"),
		claim("shared", compose.NamedClaim, "shared"), claim("db-cache", compose.AnonymousClaim, "db:/data/cache"))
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

	_, plan = amended(t, new(docker).start(t).socket, fake.NewClientset(claim("data", compose.NamedClaim, "app_data")))
	wantFinding(t, plan, compose.Refusal, "volumes.data: the claim data exists with data of its own")

	a, plan := amended(t, (&docker{state: "exited", rootless: true}).start(t).socket, fake.NewClientset())
	wantFinding(t, plan, compose.Refusal, "volumes.shared: the engine is rootless")
	if s := a.streams["data"]; len(plan.Fills) > 0 || s.path != "/data" || !slices.Equal(s.nested, []string{"cache"}) {
		t.Errorf("it copies %v and %+v", plan.Fills, a.streams)
	}
}

func TestPlainUpNoticesOldVolumesAndAnInterruptedAdoption(t *testing.T) {
	d, waiting := new(docker).start(t), claim("data", compose.NamedClaim, "app_data")
	notice := func(place string, claims map[string]*v1.PersistentVolumeClaim) *compose.Plan {
		plan := newPlan()
		if err := Notice(t.Context(), fill.Filler{API: fake.NewClientset()}, model(), plan, claims, []string{place}); err != nil {
			t.Fatal(err)
		}
		return plan
	}
	for _, place := range []string{d.dir, d.socket} {
		wantFinding(t, notice(place, nil), compose.Warning, "volumes.data: it begins empty")
	}
	claims := map[string]*v1.PersistentVolumeClaim{"data": waiting, "shared": claim("shared", compose.NamedClaim, "shared")}
	if plan := notice(d.dir, claims); len(plan.Findings) > 0 {
		t.Errorf("a second up says %v", plan.Findings)
	}
	waiting.Annotations[volumes.ImportAnnotation] = volumes.ImportFirst
	wantFinding(t, notice(d.dir, claims), compose.Refusal, "interrupted adoption")
}

// archive has a directory for each NAME/, a hard link for NAME>TARGET, and a file for NAME=TEXT.
func archive(t *testing.T, entries ...string) []byte {
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	for _, entry := range entries {
		name, text, _ := strings.Cut(entry, "=")
		header := &tar.Header{Name: name, Size: int64(len(text)), Uid: 999}
		if from, to, is := strings.Cut(name, ">"); is {
			header.Name, header.Linkname, header.Typeflag = from, to, tar.TypeLink
		}
		err := w.WriteHeader(header)
		if _, failed := w.Write([]byte(text)); errors.Join(err, failed) != nil {
			t.Fatal(err, failed)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

func entriesOf(data []byte, edit func(*tar.Header, io.Reader) (io.Reader, error)) string {
	var all []string
	r := rewritten(io.NopCloser(bytes.NewReader(data)), edit)
	defer r.Close()
	for in := tar.NewReader(r); ; {
		header, err := in.Next()
		if err != nil {
			return fmt.Sprint(all, err)
		}
		text, _ := io.ReadAll(in) // Next fails too
		all = append(all, fmt.Sprintf("%d:%s%s%s", header.Uid, header.Name, header.Linkname, text))
	}
}

func TestArchivesAreRewritten(t *testing.T) {
	s := stream{nested: []string{"cache", "conf"}}
	files := archive(t, "data/", "data/a=1", "data/b>data/a", "data/cache/", "data/cache/x=2", "data/conf=3")
	if have := entriesOf(files, s.reroot); have != "[999:./ 999:./a1 999:./b./a 999:./cache] EOF" {
		t.Errorf("a volume has %s", have)
	}
	if have := entriesOf(files[:512], s.reroot); !strings.HasSuffix(have, "unexpected EOF") {
		t.Errorf("an archive that stops between entries has %s", have)
	}
	saved := archive(t, "blob=1", "index.json={}", `manifest.json=[{"Config":"blob","RepoTags":["postgres:16"]}]`, "oci-layout={}")
	const want = `[999:blob1 999:manifest.json[{"Config":"blob","RepoTags":["localhost/x:1"]}]] EOF`
	if have := entriesOf(saved, renamed("localhost/x:1")); have != want {
		t.Errorf("an image has %s", have)
	}
}
