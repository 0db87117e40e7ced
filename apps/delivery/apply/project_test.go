package apply

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/workloads"
	"github.com/rundigitalplatform/rookery/apps/compose/deploy"
	"github.com/rundigitalplatform/rookery/apps/compose/load"
	"github.com/rundigitalplatform/rookery/apps/delivery/render"
	"github.com/rundigitalplatform/rookery/internal/testing/poll"
)

// project is unpacked into a new directory each time.
func (s *site) project(file string) *render.Contents {
	s.t.Helper()
	dir := s.t.TempDir()
	s.must(os.WriteFile(filepath.Join(dir, "compose.yaml"), []byte(file), 0o644))
	s.must(os.WriteFile(filepath.Join(dir, "app.conf"), []byte("a=b"), 0o644))
	model, _, err := load.Project(s.t.Context(), load.Options{Files: []string{filepath.Join(dir, "compose.yaml")}, Name: s.source.Name})
	s.must(err)
	return &render.Contents{Projects: []*types.Project{model}}
}

func TestAProjectLivesItsLife(t *testing.T) {
	t.Parallel()
	s := newSite(t, "project")
	const v1 = `{volumes: {data: {}}, services: {once: {image: "done:1"},
  web: {image: "web:1", restart: always, volumes: ["data:/data", "./app.conf:/app.conf:ro"]}}}`
	preview := s.preview(s.project(v1))
	s.equal(preview.Items, "[ComposeProject project/project]")
	s.says(preview.Workloads, "Deployment project/web")
	s.update(s.project(v1))
	s.await()
	s.settled(s.project(v1))

	before := s.fingerprint()
	s.edit(kindDeployment, "web", `{"spec":{"replicas":0}}`)
	s.equal(s.fingerprint() != before, true)
	s.must(s.Apply(t.Context(), s.project(v1)))
	s.equal(s.live(kindDeployment, "web", "spec", "replicas"), 1)

	v2 := s.project(`{volumes: {data: {}}, services: {web: {image: "crash:2", restart: always, volumes: ["data:/data"]}}}`)
	s.says(s.preview(v2).Changes[0].Diff, "crash:2", "--- Deployment project/once")
	s.update(v2)
	s.await("crashed=Deployment project/web", "ComposeProject project/project failed=true")
	s.equal(s.uid(kindDeployment, "once"), nil)
	s.must(s.Revert(t.Context(), s.project(v1)))
	s.await()

	_, err := s.Preview(t.Context(), s.rendered(map[string]string{"compose.yaml": strings.Replace(v1, "./app", "./typo", 1)}))
	s.says(err, "volumes: typo.conf is not among the files")
	renamed := s.project(v1)
	renamed.Projects[0].Name, renamed.Projects[0].Volumes["data"] = "renamed", types.VolumeConfig{Name: "renamed_data"}
	_, err = s.Preview(t.Context(), renamed)
	s.says(err, "write `name: project`")
	s.equal(s.removals(), "[Delete ComposeProject project/project Leave behind PersistentVolumeClaim project/data]")
	retained := s.pruneAllBut(nil)
	s.equal(retained, "[PersistentVolumeClaim project/data]")
	s.equal(s.uid(kindDeployment, "web"), nil)
	retained, err = s.Prune(t.Context(), retained, true)
	s.must(err)
	s.equal(retained, "[]")
}

func TestASourceIsToldAllThatItNeedsAtOnce(t *testing.T) {
	t.Parallel()
	const blog = `{name: blog, services: {a: {image: a, ports: ["8090:80"], volumes: ["./data:/data"]},
  b: {image: b, ports: ["127.0.0.1:53:53/udp"]}}}`
	s := newSite(t, "needs")
	for _, c := range []struct{ namespace, file, text, want string }{
		{"blog", "README", "", "`rookery sync set blog/needs --allow-ports 8090/tcp,53/udp`"},
		{"shop", "README", "", "`rookery sync set shop/needs --var COMPOSE_PROJECT_NAME=shop --allow-ports 8090/tcp,53/udp`"},
		{"default", "README", "", "add it again with `-n blog --allow-ports 8090/tcp,53/udp`"},
		{"blog", "wiki/compose.yaml", "services: {a: {image: a}}", "write to wiki: give each namespace a Source"},
		{"blog", "data/seed", "1", "do not cover copying data into a volume: mount it with :ro"},
		{"blog", "data/.gitkeep", "", "the files publish 8090/tcp"},
		{"blog", "q.yaml", "{apiVersion: v1, kind: ResourceQuota, metadata: {name: q}}", "do not cover ResourceQuota blog/q"},
		{"blog", "p.yaml", "{apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {hostPID: true}}", "Pod blog/p with host namespaces"},
	} {
		s.source.Namespace, s.source.Spec.TargetNamespace = c.namespace, ""
		contents := s.rendered(map[string]string{"compose.yaml": blog, c.file: c.text})
		s.must(poll.Retry(t.Context(), patience, 50*time.Millisecond, func() error { // a controller fills the role admin
			needs, err := s.Needs(t.Context(), contents)
			if cure := needs.cure(s.source, contents); err == nil && !strings.Contains(cure, c.want) {
				return fmt.Errorf("got %q, want %q", cure, c.want)
			}
			return err
		}))
	}
}

func TestANamespaceIsWarnedOfOnlyIfItDiffers(t *testing.T) {
	manifest, live := &object{}, &object{}
	manifest.SetLabels(map[string]string{workloads.SourceLabel: "a.b", "same": "1", "other": "1"})
	manifest.SetAnnotations(map[string]string{"new": ""})
	live.SetLabels(map[string]string{"same": "1", "other": "2", "more": "1"})
	if got := fmt.Sprint(metadataToSet(manifest, live)); got != "[new other]" {
		t.Errorf("got %s", got)
	}
}

func TestRefusalsAreToldApartByType(t *testing.T) {
	refusal := func(f compose.Finding) error {
		return errors.Join(&deploy.RefusedError{}, fmt.Errorf("blog: %w", &deploy.RefusedError{Findings: []compose.Finding{f}}))
	}
	if err := refusal(compose.Finding{Lacks: compose.RightToPublish}); !lacksPorts(err) || !lacksRights(err) {
		t.Error("ports that are not allowed go unnoticed")
	}
	if err := refusal(compose.Finding{Message: "only an administrator: rookery.io/allow-ports"}); lacksPorts(err) || lacksRights(err) {
		t.Error("a message counts as a lack of rights")
	}
}
