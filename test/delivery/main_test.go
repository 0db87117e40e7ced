package delivery

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/test/gitserver"
	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// cluster has the peers h1 to h3, with replicated volumes and the images localhost/busybox:1, localhost/hello:1 and
// localhost/hello:2. A test that crashes a peer must not call t.Parallel.
var cluster labtest.Cluster

// git is on the client's machine.
var git *gitserver.Server

func TestMain(m *testing.M) {
	options := lab.Options{Peers: 3, VolumeDisks: true}
	if flag.Parse(); !testing.Short() { // for the tests that follow a tag
		options.Flags = []string{"--image-check-interval", "1s"}
	}
	os.Exit(labtest.Main(m, "delivery", options, func(ctx context.Context, l *lab.Lab) (err error) {
		cluster.Lab = l
		git, err = gitserver.Start(ctx, l)
		return err
	}))
}

// repository is one on the Git server.
type repository struct {
	*gitserver.Repository
	t *testing.T
}

// newRepository makes one whose branch main has these files, by their paths.
func newRepository(t *testing.T, name string, files map[string]string) repository {
	t.Helper()
	made, err := git.Create(name)
	if err != nil {
		t.Fatal(err)
	}
	r := repository{made, t}
	r.push("main", files)
	return r
}

// push commits files to a branch and returns the commit's hash. A file without text is removed.
func (r repository) push(branch string, files map[string]string) string {
	r.t.Helper()
	commit, err := r.Push(branch, files)
	if err != nil {
		r.t.Fatal(err)
	}
	return commit
}

// source is a Source in kube-system with an administrator's rights, and a namespace of the same name for its objects.
type source struct {
	t    *testing.T
	name string
}

// follow is a spec for a branch by HTTPS.
func (r repository) follow(branch string) delivery.Spec {
	return delivery.Spec{Origin: delivery.Origin{Git: &delivery.Git{URL: r.HTTPS, Branch: branch}}}
}

// newSource creates one, with the Git server's logins. Unless spec says otherwise, its interval and minReady are 1 s.
// It is deleted with its namespace when the test ends.
func newSource(t *testing.T, name string, spec delivery.Spec) source {
	t.Helper()
	manifest, err := git.Source(name, spec)
	if err != nil {
		t.Fatal(err)
	}
	s := source{t, name}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), labtest.Patience)
		defer cancel()
		if t.Failed() {
			state, err := cluster.Run(ctx, "h1", "rookery", "-n", delivery.SiteNamespace, "get", "source", name, "-o", "yaml")
			objects, _ := cluster.Run(ctx, "h1", "rookery", "-n", name, "get", "pods,pvc,events", "-o", "wide")
			t.Log(state, objects, err)
		}
		_, err := cluster.Run(ctx, "h1", "rookery", "-n", delivery.SiteNamespace, "delete", "--wait=false",
			"--ignore-not-found", "source/"+name, "namespace/"+name)
		if err != nil {
			t.Error(err)
		}
	})
	cluster.Apply(t, "h1", manifest)
	return s
}

// get reads the Source, as h1 has it.
func (s source) get() (*delivery.Source, error) {
	return getSource(s.t, delivery.SiteNamespace, s.name)
}

func getSource(t *testing.T, namespace, name string) (*delivery.Source, error) {
	data, err := cluster.On(t, "h1").CoreV1().RESTClient().Get().AbsPath("/apis", delivery.APIVersion).
		Namespace(namespace).Resource("sources").Name(name).DoRaw(t.Context())
	if err != nil {
		return nil, err
	}
	object := &delivery.Source{}
	return object, json.Unmarshal(data, object)
}

// await waits until the status is as wanted, and returns it.
func (s source) await(what string, ok func(delivery.Status) bool) (status delivery.Status) {
	s.t.Helper()
	labtest.Eventually(s.t, labtest.Patience, func() error {
		object, err := s.get()
		if err != nil {
			return err
		}
		if status = object.Status; !ok(status) {
			return fmt.Errorf("Source %s: waiting for %s", s.name, what)
		}
		return nil
	})
	return status
}

// reaches waits until a commit is the last good revision, and no update is under way.
func (s source) reaches(commit string) delivery.Status {
	s.t.Helper()
	return s.await("revision "+commit, func(status delivery.Status) bool {
		return status.Current != nil && status.Current.ID == commit && status.Update == nil
	})
}

// writeFiles writes files by their paths below dir. The lab's hosts see the same files.
func writeFiles(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for path, text := range files {
		path = filepath.Join(dir, path)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

func contains(t *testing.T, out string, words ...string) {
	t.Helper()
	for _, word := range words {
		if !strings.Contains(out, word) {
			t.Errorf("%q is missing in:\n%s", word, out)
		}
	}
}
