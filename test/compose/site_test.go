package compose

import (
	"path/filepath"
	"regexp"
	"testing"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// The old project's container ran an image that its tag no longer stands for, and that only h1's Podman has.
func TestAdoptKeepsVolumesAndImage(t *testing.T) {
	t.Parallel()
	p := newProject(t, "moved", map[string]string{"compose.yaml": `
services:
  app:
    image: localhost/busybox:1
    command: sleep infinity
    volumes: [data:/data, /cache]
    deploy: {placement: {constraints: [node.hostname == h2]}}
volumes: {data: }
`})
	socket := filepath.Join(cluster.Lab.Dir, "h1", "podman.sock")
	podman := func(line string) string {
		return cluster.Must(t, "h1", "sh", "-c", "podman --url unix://"+socket+" "+line)
	}
	podman("run --name moved-base --network none localhost/busybox:1 sh -c 'echo old >/version'")
	podman("commit -q moved-base localhost/moved:old")
	podman("run -d --name moved-app-1 --network none -v moved_data:/data -v /cache " +
		"-l com.docker.compose.project=moved -l com.docker.compose.service=app localhost/moved:old sleep infinity")
	podman("exec moved-app-1 sh -c 'echo named >/data/f; chown 999:998 /data/f; echo anonymous >/cache/f'")

	adopt := []string{"adopt", "--from", socket}
	p.refused(adopt, "in use by moved-app-1")
	podman("stop -t 0 moved-app-1")
	contains(t, p.must("up", "--dry-run"), "volumes.data", "rookery compose adopt")
	p.must(adopt...)
	defer labtest.NoRetry(t)
	labtest.HasData(t, p.sh("app", "cat /version /data/f /cache/f; stat -c %u:%g /data/f; echo later >/data/f"),
		"old\nnamed\nanonymous\n999:998")

	pods := func() string { return cluster.Must(t, "h1", "rookery", "-n", p.name, "get", "pods", "-o", "name") }
	before := pods()
	p.must(adopt...)
	p.must("up", "-d")
	if after := pods(); after != before {
		t.Errorf("the pods were %s and are %s", before, after)
	}
	labtest.HasData(t, p.sh("app", "cat /version /data/f"), "old\nlater")
	labtest.HasData(t, podman("run --rm --network none -v moved_data:/data localhost/moved:old cat /data/f"), "named")

	back := []string{"hand-back", "--to", socket}
	p.refused(back, "uses the claim data")
	p.must("down", "-t", "1")
	kept := regexp.MustCompile(`moved_data-before-[\w-]+`).FindString(p.must(back...))
	labtest.HasData(t, podman("run --rm --network none -v moved_data:/data -v "+kept+":/kept localhost/moved:old "+
		"sh -c 'cat /data/f /kept/f; stat -c %u:%g /data/f'"), "later\nnamed\n999:998")
}
