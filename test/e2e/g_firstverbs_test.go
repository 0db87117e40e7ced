package e2e

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// A machine makes a cluster by mistake, is told so when it is to join another, leaves its own, and joins.
func TestInitJoinAndReset(t *testing.T) {
	t.Parallel()
	l := labtest.Start(t, "initjoin", lab.Options{Peers: 2, Blank: true, System: shared.System})
	expect := func(host, script string, succeeds bool, says string) string {
		t.Helper()
		out, err := l.Run(t.Context(), host, "sh", "-c", script)
		if (err == nil) != succeeds || !strings.Contains(out, says) {
			t.Fatalf("%s on %s: %v, want success %v and %q in:\n%s", script, host, err, succeeds, says, out)
		}
		return strings.TrimSpace(out)
	}
	expect("h1", "rookery init -d", true, "the peer runs")
	expect("h2", "rookery up -d", true, "made a new cluster")
	expect("h2", "rookery init -d", false, "is a peer already")
	token := expect("h1", "rookery token create --quiet", true, "rk1.")
	join := "rookery join 10.77.0.1 -d --token " + token

	expect("h2", join, false, "`rookery reset`")
	expect("h2", "rookery up -d --join 10.77.0.1 --token "+token, false, "a peer of another cluster")
	expect("h2", "rookery up -d --join 10.77.0.1", false, "has a cluster of its own")
	expect("h2", "rookery down", true, "")
	expect("h2", "rookery down", true, "No peer runs")
	expect("h2", "rookery reset </dev/null", false, "nothing was changed")
	expect("h2", "echo y | rookery reset --grace 1s", true, "not a peer any more")
	expect("h2", "echo "+token+" | rookery join 10.77.0.1 -d --token -", true, "joined the cluster")
	expect("h2", "rookery down && "+join, true, "the peer runs")
	expect("h2", `grep -l 'rk1\.[a-z0-9]' /proc/[0-9]*/cmdline 2>&- | wc -l`, true, "0\n")
	expect("h1", "rookery token create", true, " --detach --token - <<<rk1.")
	expect("h1", "rookery peers", true, "h2")

	// What it has joined with may stay in its configuration, and so may a mistake.
	more := "printf '\\njoin: 10.77.0.1\\ntoken: " + token + "\\n---\\nport: 7443\\n' >>$ROOKERY_CONFIG"
	expect("h2", more+" && rookery down && rookery up -d", true, "the peer runs")
	expect("h2", "cat "+l.HostDir("h2")+"/rookery/rookery.log", true, "are not read")
	expect("h2", "rookery check", false, "this machine is a peer, but")
	var result struct {
		Findings []struct{ What, Level string }
	}
	out := expect("h1", "rookery check -o json", true, `"passed": true`)
	if err := json.Unmarshal([]byte(out), &result); err != nil || len(result.Findings) == 0 {
		t.Errorf("check -o json: %v in:\n%s", err, out)
	}
}

// A misplaced annotation is told once, to who applies it, also through a pipe with CR line ends.
func TestMisplacedAnnotation(t *testing.T) {
	t.Parallel()
	manifest := filepath.Join(t.TempDir(), "web.yaml")
	text := strings.ReplaceAll(`apiVersion: v1
kind: Namespace
metadata: {name: misplaced}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: misplaced}
spec:
  replicas: 0
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}, annotations: {rookery.io/update: blue-green}}
    spec: {containers: [{name: web, image: localhost/hello:1}]}
`, "\n", "\r")
	if err := os.WriteFile(manifest, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	if out := shared.Refused(t, "h1", "rookery", "apply", "-f", manifest); !strings.Contains(out, "has CR line ends") {
		t.Errorf("from the file: %s", out)
	}
	out := shared.Must(t, "h1", "sh", "-c", "cat "+manifest+" | rookery apply -f /dev/stdin 2>&1")
	if !strings.Contains(out, "deployment.apps/web created") || !strings.Contains(out, "of the Deployment itself") {
		t.Errorf("from a pipe: %s", out)
	}
	if out := shared.Must(t, "h1", "sh", "-c", "rookery -n misplaced label deploy web a=b 2>&1"); strings.Contains(out, "Warning") {
		t.Errorf("told again: %s", out)
	}
	shared.Must(t, "h1", "sh", "-c", "rookery delete --wait=false -f - <"+manifest)
}
