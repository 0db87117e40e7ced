package delivery

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// The leader follows a directory of another peer, says when it is gone, and leaves no files of a deleted Source.
func TestDirectoryOfAnotherPeer(t *testing.T) {
	labtest.Soak(t) // with -short: TestSyncCommands
	t.Parallel()
	const settings = "{apiVersion: v1, kind: ConfigMap, metadata: {name: settings}, data: {colour: %s}}"
	dir := filepath.Join(t.TempDir(), "site")
	writeFiles(t, dir, map[string]string{"settings.yaml": fmt.Sprintf(settings, "red")})
	origin := delivery.Origin{Directory: &delivery.Directory{Peer: cluster.Follower(t), Path: dir}}
	s := newSource(t, "directory", delivery.Spec{Origin: origin})
	shows := func(line string, words ...string) {
		t.Helper()
		labtest.Shows(t, cluster.Lab, labtest.Patience, "h1", line, words...)
	}
	shows("rookery -n directory get configmap settings -o yaml", "colour: red")
	writeFiles(t, dir, map[string]string{"settings.yaml": fmt.Sprintf(settings, "blue")})
	shows("rookery -n directory get configmap settings -o yaml", "colour: blue")
	shows("rookery -n kube-system get source directory", "True", "UpToDate")

	// What the daemon reports of runs that died is taken back by one that works.
	cluster.Sh(t, "h1", `rookery -n kube-system patch source directory --subresource status --type merge `+
		`-p {"status":{"failures":[{"step":"Run","message":"killed","since":null}]}}`)
	s.await("the end of the failure", func(status delivery.Status) bool { return len(status.Failures) == 0 })

	if err := os.Rename(dir, dir+".unmounted"); err != nil {
		t.Fatal(err)
	}
	shows("rookery status", "Source kube-system/directory cannot be fetched", "does not exist")

	elsewhere := filepath.Join(t.TempDir(), "source.yaml")
	writeFiles(t, "/", map[string]string{elsewhere: fmt.Sprintf(`{apiVersion: delivery.rookery.io/v1, kind: Source,
  metadata: {name: files}, spec: {serviceAccountName: default, directory: {peer: h1, path: %q}}}`, dir)})
	contains(t, cluster.Refused(t, "h1", "rookery", "-n", "directory", "apply", "-f", elsewhere), "only a Source in kube-system")

	object, err := s.get()
	if err != nil {
		t.Fatal(err)
	}
	files := func() string {
		found, err := filepath.Glob(filepath.Join(cluster.HostDir("h?"), "rookery", "sources", string(object.UID)))
		if err != nil {
			t.Fatal(err)
		}
		return strings.Join(found, " ")
	}
	if files() == "" {
		t.Fatal("no peer has a directory for the Source")
	}
	cluster.Sh(t, "h1", "rookery -n kube-system delete source directory")
	labtest.Eventually(t, labtest.Patience, func() error {
		if left := files(); left != "" {
			return fmt.Errorf("%s is left", left)
		}
		return nil
	})
	shows("rookery -n directory get configmap settings -o yaml", "colour: blue")
}
