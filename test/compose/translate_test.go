package compose

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

func TestContainersSeeWhatTheFileSays(t *testing.T) {
	t.Parallel()
	p := newProject(t, "seen", map[string]string{
		".env": "\uFEFFPASSWORD='p$(HOME)'\r\n",
		"compose.yaml": `
services:
  the_app:
    image: localhost/busybox:1
    entrypoint: [sh, -c, 'echo "$$0 $$1" >/tmp/args; exec sleep 600']
    command: ["$$(TEXT)", 1.10]
    hostname: My_NAS
    working_dir: /tmp
    mem_limit: 64m
    environment: {TEXT: "$$(HOME) $$é", DB_PASSWORD: $PASSWORD}
  side:
    image: localhost/busybox:1
    command: sleep 600
    network_mode: service:the_app
  spread:
    image: localhost/busybox:1
    command: sleep 600
    deploy: {replicas: 2, placement: {max_replicas_per_node: 1, constraints: [node.hostname != h1]}}
`,
	})
	p.must("up", "-d")
	contains(t, p.sh("the_app", `until [ -s args ]; do sleep 0.1; done; cat args; hostname; echo "$TEXT|$DB_PASSWORD"`),
		"$(TEXT) 1.10\n", "My_NAS\n", "$(HOME) $é|p$(HOME)")
	if app, side := p.sh("the_app", "readlink /proc/self/ns/net"), p.sh("side", "readlink /proc/self/ns/net"); app != side {
		t.Errorf("the network namespaces are %s and %s", app, side)
	}
	out, err := cluster.Run(t.Context(), "h1", "rookery", "-n", p.name, "get", "pods", "-o", "yaml")
	if err != nil || strings.Contains(out, "p$") {
		t.Errorf("the pods show the password, or %v:\n%s", err, out)
	}
	out, err = cluster.Run(t.Context(), "h1", "rookery", "-n", p.name, "get", "pods", "-l", "compose.rookery.io/service=spread",
		"-o", "jsonpath={.items[*].spec.nodeName}")
	if err != nil {
		t.Fatal(err)
	}
	contains(t, out, "h2", "h3")
}

func TestAJobSurvivesItsMachine(t *testing.T) {
	if testing.Short() {
		t.Skip("it crashes a peer")
	}
	p := newProject(t, "lost", map[string]string{"compose.yaml": `
x-job: &job
  image: localhost/busybox:1
  command: sleep 3600
  stop_grace_period: 1s
  deploy: {mode: replicated-job, placement: {constraints: [node.hostname != h1]}}
services:
  plain: *job
  fenced: {<<: *job, volumes: ["data:/data"]}
volumes: {data: {}}
`})
	bothRunOn := func(peer string) {
		t.Helper()
		labtest.Eventually(t, labtest.Patience, func() error {
			on, err := cluster.Run(t.Context(), "h1", "rookery", "-n", p.name, "get", "pods",
				"--field-selector=status.phase=Running", "-o", "jsonpath={.items[*].spec.nodeName}")
			if err == nil && strings.TrimSpace(on) != peer+" "+peer {
				err = fmt.Errorf("the Jobs run on %q, want both on %s", on, peer)
			}
			return err
		})
	}
	cluster.Must(t, "h1", "rookery", "cordon", "h2")
	_, err := p.run(t.Context(), "up", "-d")
	cluster.Must(t, "h1", "rookery", "uncordon", "h2")
	if err != nil {
		t.Fatal(err)
	}
	bothRunOn("h3")
	started := time.Now()
	labtest.Eventually(t, labtest.Patience, func() error {
		volumes, err := cluster.Volumes(t.Context(), "h1", p.name)
		if err != nil || len(volumes) != 1 {
			return fmt.Errorf("the volumes are %+v: %v", volumes, err)
		}
		return volumes[0].Copied(started)
	})

	if err := cluster.Crash(t.Context(), "h3"); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := cluster.Start(t.Context(), "h3"); err != nil {
			t.Fatal(err)
		}
		cluster.AllReady(t, labtest.Patience)
	}()
	bothRunOn("h2")
}
