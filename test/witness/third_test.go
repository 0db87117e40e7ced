package witness

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

const writer = `
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 64Mi}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: writer}
spec:
  selector: {matchLabels: {app: writer}}
  template:
    metadata: {labels: {app: writer}}
    spec:
      containers:
      - name: c
        image: localhost/busybox:1
        command: [sh, -c, "while sleep 0.1; do echo >>/data/beats; done"]
        volumeMounts: [{name: v, mountPath: /data}]
      volumes: [{name: v, persistentVolumeClaim: {claimName: data}}]
`

// The volumes of two machines are pinned, and their pods need no lease. A pod that runs already gets one when a third peer joins.
func TestAThirdPeerJoinsUnderARunningPod(t *testing.T) {
	labtest.Soak(t) // with -short: the test of this name in test/sim, where the third is no witness
	t.Parallel()
	c := labtest.Cluster{Lab: labtest.Start(t, "third", lab.Options{Peers: 2, VolumeDisks: true})}
	c.Apply(t, "h1", writer)
	c.Sh(t, "h1", "rookery rollout status deployment/writer --timeout=3m")
	pinned := func(want bool) {
		t.Helper()
		labtest.Eventually(t, patience, func() error {
			state := c.Sh(t, "h1", `rookery get pv -o jsonpath={.items[0].metadata.annotations.rookery\.io/volume-state}`)
			if strings.Contains(state, `"pinned":true`) != want || !strings.Contains(state, "promotable") {
				return errors.New(state)
			}
			return nil
		})
	}
	pinned(true)
	token := strings.TrimSpace(c.Sh(t, "h1", "rookery token create --quiet"))
	if err := c.Start(t.Context(), lab.Client, "--witness", "--join", c.Hosts[0].IP, "--token", token); err != nil {
		t.Fatal(err)
	}
	votes(t, c.Lab, "h1")
	pinned(false)

	lost := strings.TrimSpace(c.Sh(t, "h1", "rookery get pods -o jsonpath={.items[0].spec.nodeName}"))
	other := map[string]string{"h1": "h2", "h2": "h1"}[lost]
	writes := func(host string) bool { // the process of a paused pod is still there
		_, err := c.Run(t.Context(), host, "sh", "-ec", `file=$(ls /proc/$(pgrep -o -f '/data/beat[s]')/root/data/beat?)
			was=$(stat -c %s $file); sleep 2; test $(stat -c %s $file) -gt $was`)
		return err == nil
	}
	if !writes(lost) {
		t.Fatalf("the pod does not write on %s", lost)
	}
	if err := c.Cut(t.Context(), lost); err != nil {
		t.Fatal(err)
	}
	for began := time.Now(); !writes(other); time.Sleep(200 * time.Millisecond) {
		if time.Since(began) > patience {
			t.Fatalf("the pod does not go on on %s", other)
		}
	}
	if writes(lost) {
		labtest.Lost(t, "the pod runs on %s and on %s", lost, other)
	}
}
