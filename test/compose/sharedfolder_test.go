package compose

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// sharing brings up two projects, of which the second mounts a directory in the first one's library.
func sharing(t *testing.T, name string) (owner, borrower *project, library string) {
	const service = `{image: "localhost/busybox:1", command: [sleep, infinity], stop_grace_period: 0s, restart: always, volumes: [%q]}`
	owner = newProject(t, name, map[string]string{
		"library/films/old": "old\n", "compose.yaml": fmt.Sprintf("services: {app: "+service+"}", "./library:/library"),
	})
	library = filepath.Join(owner.dir, "library")
	borrower = newProject(t, name+"-player", map[string]string{
		"compose.yaml": fmt.Sprintf("volumes: {db: {}}\nservices: {app: "+service+", db: "+service+"}", library+"/films:/films", "db:/db"),
	})
	owner.must("up", "-d")
	contains(t, borrower.must("up", "-d"), "is shared with project "+name, "survives")
	return owner, borrower, library
}

func TestSharedFolder(t *testing.T) {
	t.Parallel()
	owner, borrower, library := sharing(t, "shared")
	onHost := func() string {
		return cluster.Must(t, "h1", "sh", "-c", `mountpoint -q "$0" && echo mounted || echo ordinary; cat "$0/new"`, library)
	}
	owner.sh("app", "echo one >/library/new; ln /library/new /library/films/new")
	if a, b := onePeer(owner), onePeer(borrower); a != b {
		t.Fatalf("the projects are on %s and %s", a, b)
	}
	contains(t, cluster.Must(t, "h1", "rookery", "volumes", "points", "-n", borrower.name), "use -n shared for that")
	defer labtest.NoRetry(t)
	contains(t, owner.must("down", "-v"), "stays mounted from its volume")
	borrower.sh("app", "echo two >>/films/new")
	labtest.HasData(t, onHost(), "mounted\none\ntwo")
	borrower.must("down")
	labtest.HasData(t, onHost(), "ordinary\none\ntwo")

	owner.write("library/new", "edited\n")
	borrower.must("up", "-d", "app")
	labtest.HasData(t, borrower.sh("app", "cat /films/new; stat -c %h /films/new"), "edited\n2")

	borrower.sh("app", "ln -s .. /films/all")
	borrower.write("compose.yaml", fmt.Sprintf(`services: {app: {image: "localhost/busybox:1", volumes: ["%s/films/all:/all"]}}`, library))
	contains(t, cluster.Must(t, "h1", "sh", "-c", `cd "$0" && ! rookery compose -p "$1" up -d 2>&1`, borrower.dir, borrower.name),
		"where a container may have made it")
}

// The project with the outermost directory may come last: the folders of the others become parts of it.
func TestSharedFolderInAnyOrder(t *testing.T) {
	t.Parallel()
	const service = `{image: "localhost/busybox:1", command: [sleep, infinity], stop_grace_period: 0s, restart: always, volumes: [%q]}`
	outer := newProject(t, "library", map[string]string{
		"media/films/old": "old\n", "compose.yaml": fmt.Sprintf("services: {app: "+service+"}", "./media:/media"),
	})
	films := filepath.Join(outer.dir, "media/films")
	const job = `{image: "localhost/busybox:1", command: [touch, /films/scanned], volumes: [%q]}`
	inner := newProject(t, "ripper", map[string]string{
		"compose.yaml": fmt.Sprintf("services: {app: "+service+", scan: "+job+"}", films+":/films", films+":/films"),
	})
	reader := newProject(t, "viewer", map[string]string{"compose.yaml": fmt.Sprintf("services: {app: "+service+"}", films+":/films:ro")})
	inner.must("up", "-d", "--folders=live")
	reader.must("up", "-d")
	inner.sh("app", "echo one >/films/new")
	contains(t, outer.must("up", "-d", "--folders=live"), "becomes a part of", "survives")
	defer labtest.NoRetry(t)
	outer.sh("app", "ln /media/films/new /media/link; echo two >>/media/link")
	for _, p := range []*project{inner, reader} {
		cluster.Must(t, "h1", "rookery", "-n", p.name, "rollout", "status", "deployment/app")
		labtest.HasData(t, p.sh("app", "cat /films/old /films/new"), "old\none\ntwo")
	}
	contains(t, reader.sh("app", "touch /films/no 2>/dev/null || echo refused"), "refused")
	contains(t, inner.must("up", "-d", "app"), "survives")
	inner.sh("app", "echo three >>/films/new")
	for _, p := range []*project{outer, inner, reader} {
		p.must("down")
	}
	labtest.HasData(t, cluster.Must(t, "h1", "sh", "-c", `mountpoint -q "$0" || cat "$0/link"`, filepath.Dir(films)), "one\ntwo\nthree")
}

// A backup that is up first keeps no folder from being replicated, and reads its current files.
func TestBackupAboveAProject(t *testing.T) {
	t.Parallel()
	const file = `services: {app: {image: "localhost/busybox:1", command: [sleep, infinity], stop_grace_period: 0s, restart: always, volumes: [%q]}}`
	app := newProject(t, "saved", map[string]string{"data/file": "old\n", "compose.yaml": fmt.Sprintf(file, "./data:/data")})
	backup := newProject(t, "saver", map[string]string{"compose.yaml": fmt.Sprintf(file, filepath.Dir(app.dir)+":/source:ro")})
	backup.must("up", "-d")
	contains(t, app.must("up", "-d"), "Attached", "survives")
	app.sh("app", "echo new >/data/file")
	const read = "cd /source/saved/data; cat file; touch file 2>/dev/null || echo refused"
	contains(t, backup.sh("app", read), "new", "refused")
	cluster.Must(t, "h1", "rookery", "volumes", "points", app.dir+"/data")
	contains(t, app.must("down", "-v"), "Released", "delete pvc data-")
	contains(t, backup.sh("app", read), "new", "refused")
}

func TestSharedFolderMovesAndFailsOver(t *testing.T) {
	labtest.Soak(t)
	owner, borrower, library := sharing(t, "shared-faults")
	bothHave := func(want string) {
		t.Helper()
		defer labtest.NoRetry(t)
		labtest.Eventually(t, labtest.Patience, func() error {
			a, err1 := owner.run(t.Context(), "exec", "-T", "app", "cat", "/library/films/old")
			b, err2 := borrower.run(t.Context(), "exec", "-T", "app", "cat", "/films/old")
			c, err3 := cluster.Run(t.Context(), "h1", "cat", library+"/films/old")
			if got := strings.Fields(a + " " + b + " " + c); !slices.Equal(got, []string{want, want, want}) {
				return errors.Join(fmt.Errorf("got %v, want %s", got, want), err1, err2, err3)
			}
			return nil
		})
	}
	claim := cluster.Must(t, "h1", "rookery", "-n", borrower.name, "get", "pvc", "-o", "jsonpath={.items[0].metadata.name}")
	cluster.Must(t, "h1", "rookery", "volumes", "move", borrower.name+"/"+claim, "h3")
	bothHave("old")
	if at := onePeer(owner); at != "h3" {
		t.Fatalf("the owner has stayed on %s", at)
	}
	borrower.sh("app", "echo new >/films/old")
	since := time.Now()
	labtest.Eventually(t, labtest.Patience, func() error {
		volumes, err := cluster.Volumes(t.Context(), "h1", owner.name)
		for _, v := range volumes {
			err = errors.Join(err, v.Copied(since))
		}
		return err
	})
	if err := cluster.Crash(t.Context(), "h3"); err != nil {
		t.Fatal(err)
	}
	start := sync.OnceFunc(func() {
		if err := cluster.Start(context.Background(), "h3"); err != nil {
			t.Error(err)
		}
	})
	defer start()
	bothHave("new")

	start()
	cluster.AllReady(t, labtest.Patience)
	owner.write("compose.override.yaml", "services: {app: {deploy: {placement: {constraints: [node.hostname == h3]}}}}")
	contains(t, owner.must("up", "-d"), "project "+borrower.name+" restarts on another peer")
	bothHave("new")
	if at := onePeer(borrower); at != "h3" {
		t.Errorf("the borrower has stayed on %s", at)
	}
	borrower.write("compose.override.yaml", "services: {app: {deploy: {placement: {constraints: [node.hostname == h2]}}}}")
	borrower.refused([]string{"up", "-d"}, "no peer suits them all", owner.name+"/app-")
}
