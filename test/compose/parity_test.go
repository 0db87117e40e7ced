package compose

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/rundigitalplatform/rookery/test/image"
	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// Each directory in testdata is a project. A steps.sh runs it and prints what its containers see, and seen.txt is what
// that prints with Docker Compose.

// TestSameAsDockerCompose wants each project to print its seen.txt with Rookery.
func TestSameAsDockerCompose(t *testing.T) {
	for _, archive := range probeImages(t, cluster.Dir) {
		cluster.Must(t, "h1", "rookery", "image", "load", archive)
	}
	for _, name := range projects(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			compare(t, name, play(t, cluster.Lab, name, []string{"rookery", "compose"}))
		})
	}
}

// TestDockerCompose wants the same of Docker Compose on Podman's socket. With UPDATE=1 it writes the files.
func TestDockerCompose(t *testing.T) {
	labtest.Soak(t)
	l := labtest.Start(t, "docker-compose", lab.Options{Peers: 1, Blank: true, System: lab.DockerComposeSystem})
	command, err := l.DockerCompose(t.Context(), "h1", probeImages(t, l.Dir)...)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range projects(t) {
		t.Run(name, func(t *testing.T) {
			seen := play(t, l, name, command)
			if os.Getenv("UPDATE") != "" {
				if err := os.WriteFile(filepath.Join("testdata", name, "seen.txt"), []byte(seen), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			compare(t, name, seen)
		})
	}
}

func projects(t *testing.T) (names []string) {
	scripts, _ := filepath.Glob("testdata/*/steps.sh")
	if len(scripts) == 0 {
		t.Fatal("testdata has no projects")
	}
	for _, script := range scripts {
		names = append(names, filepath.Base(filepath.Dir(script)))
	}
	return names
}

// play runs a project's steps on h1 in a copy of its directory, and returns their standard output.
func play(t *testing.T, l *lab.Lab, name string, command []string) string {
	dir := filepath.Join(l.Dir, "projects", name)
	prelude, unread := os.ReadFile("testdata/prelude.sh")
	if err := errors.Join(unread, os.RemoveAll(dir), os.CopyFS(dir, os.DirFS("testdata/"+name))); err != nil {
		t.Fatal(err)
	}
	in := []string{"env", "-C", dir, "COMPOSE=" + strings.Join(command, " ")}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), labtest.Patience)
		defer cancel()
		if _, err := l.Run(ctx, "h1", slices.Concat(in, command, []string{"down", "-v", "-t", "0"})...); err != nil {
			t.Error(err)
		}
	})
	ctx, cancel := context.WithTimeout(t.Context(), labtest.Patience)
	defer cancel()
	steps, err := l.Command(ctx, "h1", append(in, "bash", "-c", string(prelude)+". ./steps.sh")...)
	if err != nil {
		t.Fatal(err)
	}
	var seen, said bytes.Buffer
	steps.Stdout, steps.Stderr, steps.WaitDelay = &seen, &said, time.Second
	err = steps.Run()
	t.Log(said.String())
	if err != nil {
		t.Fatalf("%v, after:\n%s", err, &seen)
	}
	return seen.String()
}

func compare(t *testing.T, name, seen string) {
	want, err := os.ReadFile(filepath.Join("testdata", name, "seen.txt"))
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(strings.Split(string(want), "\n"), strings.Split(seen, "\n")); diff != "" {
		t.Errorf("-seen.txt +now:\n%s", diff)
	}
}

// probeImages writes localhost/probe:1, the same with a VOLUME, and the same with a HEALTHCHECK.
func probeImages(t *testing.T, dir string) (archives []string) {
	script, unread := os.ReadFile("testdata/probe.sh")
	plain, err := image.Busybox("localhost/probe:1")
	perl, noPerl := image.Programs("/usr/bin/perl") // busybox has no UDP server
	if err := errors.Join(unread, err, noPerl); err != nil {
		t.Fatal(err)
	}
	plain.Files = append(plain.Files, perl...)
	plain.Entrypoint, plain.Cmd, plain.WorkDir = []string{"/probe"}, []string{"wait", "from the image"}, "/tmp"
	plain.Env = append(plain.Env, "FROM_IMAGE=kept")
	plain.Files = append(plain.Files,
		image.File{Path: "/probe", Mode: 0o755, Data: script},
		image.File{Path: "/etc/passwd", Data: []byte("root:x:0:0::/root:/bin/sh\napp:x:1234:1234::/home/app:/bin/sh\n")},
		image.File{Path: "/etc/group", Data: []byte("root:x:0:\nstaff:x:50:\nvideo:x:44:app\napp:x:1234:\n")},
		image.File{Path: "/etc/conf.d/default.conf", Data: []byte("hidden by a mount\n")})
	for _, seed := range []string{"/seed", "/seed-too"} {
		plain.Files = append(plain.Files,
			image.File{Path: seed, Dir: true, Mode: 0o750, Owner: 1234},
			image.File{Path: seed + "/file", Mode: 0o640, Owner: 1234, Data: []byte("from the image\n")},
			image.File{Path: seed + "/link", Link: "file"})
	}
	volume, checked := plain, plain
	volume.Names, volume.Volumes = []string{"localhost/probe:volume"}, []string{"/seed"}
	checked.Names = []string{"localhost/probe:healthcheck"}
	checked.Healthcheck = &image.Healthcheck{Test: []string{"CMD-SHELL", "test -e /tmp/ready"}, Interval: time.Second, Retries: 60}
	for i, spec := range []image.Spec{plain, volume, checked} {
		archive := filepath.Join(dir, fmt.Sprintf("probe-%d.tar", i))
		if err := image.WriteFile(archive, spec); err != nil {
			t.Fatal(err)
		}
		archives = append(archives, archive)
	}
	return archives
}
