package compose

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// chain has services that share volumes only with their neighbours. The one in the middle is scheduled last.
const chain = `
x-sleeper: &sleeper {image: "localhost/busybox:1", command: [sleep, infinity], stop_grace_period: 0s}
services:
  left: {<<: *sleeper, volumes: ["named:/named"]}
  right: {<<: *sleeper, volumes: ["./data:/data", "./app.conf:/app.conf", "/etc/timezone:/zone:ro"]}
  middle: {<<: *sleeper, volumes: ["named:/named", "./data/sub:/sub"], depends_on: [left, right]}
volumes: {named: {}}
`

func newChain(t *testing.T, name string) *project {
	return newProject(t, name, map[string]string{"compose.yaml": chain, "data/sub/first": "from the directory\n", "app.conf": "a\n"})
}

// onePeer returns the peer that has all pods of the project.
func onePeer(p *project) string {
	p.t.Helper()
	out := cluster.Must(p.t, p.host, "rookery", "-n", p.name, "get", "pods", "-o", "jsonpath={.items[*].spec.nodeName}")
	peers := slices.Compact(strings.Fields(out))
	if len(peers) != 1 {
		p.t.Fatalf("the pods are on %s", out)
	}
	return peers[0]
}

func TestDataOutlastsEditsAndDownWithVolumes(t *testing.T) {
	t.Parallel()
	p := newChain(t, "storage")
	p.must("up", "-d", "--folders=copy")
	onePeer(p)
	contains(t, p.sh("middle", "cat /sub/first; echo written | tee /sub/new >/named/new"), "from the directory")
	contains(t, p.sh("right", "echo b >>/app.conf; cat /app.conf"), "a\nb")
	if _, err := os.Stat(filepath.Join(p.dir, "data/sub/new")); err == nil {
		t.Error("the directory was written to")
	}
	volumes, err := cluster.Volumes(t.Context(), p.host, p.name)
	if err != nil || len(volumes) != 3 || volumes[0].Bytes+volumes[1].Bytes+volumes[2].Bytes != 0 {
		t.Errorf("want three volumes without a size limit, got %+v, %v", volumes, err)
	}

	defer labtest.NoRetry(t)
	contains(t, p.must("down", "-v"), "rookery volumes restore")
	labtest.Eventually(t, labtest.Patience, func() error {
		kept, err := cluster.Kept(t.Context(), p.host, p.name)
		if err != nil || len(kept) != 1 {
			return fmt.Errorf("kept: %+v, %v", kept, err)
		}
		_, err = cluster.Run(t.Context(), p.host, "rookery", "volumes", "restore", kept[0].ID)
		return err
	})
	p.write("compose.yaml", strings.Replace(chain, `"./data:/data", `, "", 1)) // ./data/sub loses its parent
	p.write("data/sub/first", "changed\n")
	contains(t, p.must("up", "-d"), "has changed since it was copied")
	labtest.HasData(t, p.sh("middle", "cat /sub/first /sub/new /named/new"), "from the directory\nwritten\nwritten")
	labtest.HasData(t, p.sh("right", "cat /app.conf; echo a >/app.conf"), "a\nb")
	p.write("app.conf", "edited\n")
	p.must("up", "-d", "--no-deps", "right")
	labtest.HasData(t, p.sh("right", "cat /app.conf; echo b >>/app.conf"), "edited")
	p.write("app.conf", "conflicting\n")
	if out, err := p.run(t.Context(), "up", "-d"); !strings.Contains(fmt.Sprint(out, err), "a service has changed it too") {
		t.Errorf("an edit of a file that the service has changed gives %s, %v", out, err)
	}
}

func TestAChainOfVolumesMovesAndFailsOverAsOne(t *testing.T) {
	labtest.Soak(t)
	p := newChain(t, "chain")
	p.must("up", "-d")
	runsOn := func(want func(peer string) bool, lines string) {
		t.Helper()
		defer labtest.NoRetry(t)
		labtest.Eventually(t, labtest.Patience, func() error {
			out, err := p.run(t.Context(), "exec", "-T", "middle", "cat", "/sub/log", "/named/log")
			pods, _ := cluster.Run(t.Context(), p.host, "rookery", "-n", p.name, "get", "pods", "--field-selector=status.phase=Running",
				"-o", "jsonpath={.items[*].spec.nodeName}")
			on := slices.DeleteFunc(strings.Fields(pods), func(peer string) bool { return !want(peer) })
			if err != nil || len(on) != 3 || strings.Join(strings.Fields(out), " ") != lines {
				return fmt.Errorf("pods run on %s, with %q, %v", pods, out, err)
			}
			return nil
		})
	}
	p.sh("middle", "echo 1 | tee /sub/log >/named/log")
	cluster.Must(t, p.host, "rookery", "volumes", "move", p.name+"/named", "h3")
	runsOn(func(peer string) bool { return peer == "h3" }, "1 1")

	p.sh("middle", "echo 2 | tee -a /sub/log >>/named/log; sync")
	written := time.Now()
	labtest.Eventually(t, labtest.Patience, func() error {
		volumes, err := cluster.Volumes(t.Context(), p.host, p.name)
		for i := 0; err == nil && i < len(volumes); i++ {
			err = volumes[i].Copied(written)
		}
		return err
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
	runsOn(func(peer string) bool { return peer != "h3" }, "1 2 1 2")
}
