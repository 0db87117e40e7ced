package volumes

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

const single = `
apiVersion: apps/v1
kind: Deployment
metadata: {name: app%[1]d}
spec:
  selector: {matchLabels: {app: app%[1]d}}
  template:
    metadata: {labels: {app: app%[1]d, all: apps}}
    spec:
      containers:
      - name: hello
        image: localhost/hello:1
        args: [serve]
        env: [{name: GREETING, value: Hello}, {name: POD_NAME, value: app%[1]d}, {name: PEER_NAME, value: any}, {name: VERSION, value: "1"}]
        readinessProbe: {httpGet: {path: /readyz, port: 8080}, periodSeconds: 1}
---`

const singlesService = `
apiVersion: v1
kind: Service
metadata: {name: apps}
spec: {type: NodePort, selector: {all: apps}, ports: [{port: 80, targetPort: 8080, nodePort: 30080}]}`

const statefulWithVolume = `
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - {name: db, image: "localhost/busybox:1", command: [sh, -c, "echo started >>/data/log; sleep 9999"], volumeMounts: [{name: data, mountPath: /data}]}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {storageClassName: replicated, accessModes: [ReadWriteOnce], resources: {requests: {storage: 50Mi}}}`

// Six Deployments of one replica on two peers become two on each of three, without a failed request or a new revision.
// A pod with a volume moves when that is asked for.
func TestAMachineGetsItsShareAgain(t *testing.T) {
	labtest.Soak(t) // with -short: the console rebalances
	c := &labtest.Cluster{Lab: labtest.Start(t, "rebalance", lab.Options{Peers: 3, Flags: []string{"--rebalance-after", "2s"}, VolumeDisks: true})}
	spread := func(want string) {
		t.Helper()
		labtest.Eventually(t, labtest.Patience, func() error {
			out := c.Sh(t, "h1", "rookery get pods -o wide --no-headers")
			got := fmt.Sprintf("%d,%d,%d", strings.Count(out, " h1 "), strings.Count(out, " h2 "), strings.Count(out, " h3 "))
			if !strings.HasSuffix(got, want) || strings.Count(out, " 1/1 ") != strings.Count(out, " Running ") ||
				strings.Count(out, " Running ") != strings.Count(strings.TrimSpace(out), "\n")+1 {
				return fmt.Errorf("want %s on h1,h2,h3, and all Ready:\n%s", want, out)
			}
			return nil
		})
	}
	manifest := ""
	for i := range 6 {
		manifest += fmt.Sprintf(single, i)
	}
	c.Sh(t, "h1", "rookery cordon h3")
	c.Apply(t, "h1", manifest+singlesService)
	c.Sh(t, "h1", "rookery wait deployments --all --for=condition=Available --timeout=170s")
	spread(",0")
	load := c.StartLoad(t, "client", "http://"+c.Hosts[0].IP+":30080/", 50, 15*time.Second)
	c.Cure(t, "h1", "peer/h3/cordoned", "uncordon")
	spread("2,2,2")
	r := load()
	labtest.NoneLost(t, "while pods moved", r.Sent, r.Failed, r.Errors)
	if got := c.Sh(t, "h1", "rookery get replicasets -o jsonpath={.items[*].metadata.generation}"); strings.TrimSpace(got) != "1 1 1 1 1 1" {
		t.Errorf("the generations of the ReplicaSets are %s", got)
	}
	t.Run("volume", func(t *testing.T) { moveAVolume(t, c) })
	t.Run("folder", func(t *testing.T) { returnToAFolder(t, c) })
}

func moveAVolume(t *testing.T, c *labtest.Cluster) {
	c.Sh(t, "h1", "rookery delete deployments --all --cascade=foreground")
	c.Sh(t, "h1", "rookery cordon h1 h3")
	c.Apply(t, "h1", statefulWithVolume)
	c.Sh(t, "h1", "rookery run bare --image localhost/hello:1 -- serve")
	c.Sh(t, "h1", "rookery rollout status statefulset/db --timeout=170s")
	c.Sh(t, "h1", "rookery uncordon h3")
	labtest.Shows(t, c.Lab, labtest.Patience, "h1", "rookery rebalance --dry-run", "default/db-0", "its volume moves with it")
	labtest.Shows(t, c.Lab, 0, "h1", "rookery rebalance --yes", "default/db-0 has moved to h3")
	defer labtest.NoRetry(t)
	labtest.Shows(t, c.Lab, labtest.Patience, "h1", "rookery exec db-0 -- cat /data/log", "started\nstarted")
}

// A project returns to its folder after a drain, but not after a move, nor with a file outside its volumes. The drain
// waits for an open file.
func returnToAFolder(t *testing.T, c *labtest.Cluster) {
	const file = `services: {app: {image: "localhost/busybox:1", restart: always, stop_grace_period: 0s, volumes: ["./data:/data"],
  command: [sh, -c, "echo started >>/data/log; exec sleep infinity"]}}`
	dir := t.TempDir()
	do := func(script string) string {
		t.Helper()
		return c.Must(t, "h1", "timeout", "5m", "bash", "-ec", `cd "$0"; exec 2>&1
at() { until rookery -n home get pods -o wide | grep " 1/1 .* $1 "; do sleep 0.5; done; }
bound() { until findmnt -no FSTYPE "$PWD/data" | tail -1 | grep -xE 'btrfs|fuse.rookery-journal' >/dev/null; do sleep 0.2; done; }
`+script, dir, file)
	}
	do(`rookery uncordon h1; echo "$1" >compose.yaml; rookery compose -p home up -d; at h1; bound`)
	do(`exec 3<data/log; rookery drain h1 --ignore-daemonsets --force >said 2>&1 3<&- &
until grep "bash ($$)" said; do kill -0 $!; sleep 0.2 3<&-; done; at h1; exec 3<&-; wait $!; at 'h[23]'`)
	do(`rookery uncordon h1; at h1; bound; rookery operations | grep 'where its folder is'`)
	do(`rookery volumes move ./data h2 | grep 'does not return'; at h2`)
	time.Sleep(10 * time.Second) // five times rebalance-after
	labtest.Shows(t, c.Lab, 0, "h1", "rookery -n home get pods -o wide", " h2 ")
	do(`rookery compose -p home exec -T app touch /note; rookery annotate pv --all rookery.io/moved-from-`)
	do(`rookery drain h2 --ignore-daemonsets --force 2>&1 | grep 'are deleted, such as "/note"'; at h2`)
	time.Sleep(10 * time.Second)
	do(`rookery compose -p home exec -T app rm /note; at h1; bound`)
	defer labtest.NoRetry(t)
	labtest.HasData(t, do(`grep -c started data/log`), "5")
	do(`rookery compose -p home down`)
}
