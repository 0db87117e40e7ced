package faults

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// vaulted is a StatefulSet of a pod that writes down that it runs, as [beating], and appends to a log on its volume.
const vaulted = `
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: vault, namespace: hello}
spec:
  serviceName: vault
  replicas: 1
  selector: {matchLabels: {app: beat, of: vault}}
  template:
    metadata: {labels: {app: beat, of: vault}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: vault
        image: localhost/busybox:1
        imagePullPolicy: Never
        command:
        - sh
        - -c
        - |
          touch /data/log; n=$(wc -l </data/log)
          while read now _ </proc/uptime; n=$((n + 1)); echo $now >>/beats/vault-0.$UID; do
            echo $n $now >>/data/log && sync /data/log && echo $n $now >>/beats/acknowledged.$UID || exit
            sleep 0.1
          done
        env: [{name: UID, valueFrom: {fieldRef: {fieldPath: metadata.uid}}}]
        volumeMounts: [{name: data, mountPath: /data}, {name: beats, mountPath: /beats}]
      volumes: [{name: beats, hostPath: {path: %s}}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {storageClassName: replicated, accessModes: [ReadWriteOnce], resources: {requests: {storage: 20Mi}}}
`

// Whatever [trouble] does, and whether it is over before the pods are replaced, just then, or long after: no pod of a StatefulSet
// and no replicated volume is on two machines at a time, what clients of all peers are told fits one order of all operations, a
// rolling update ends, and so do all peers with one state. test/sim.TestNeverTwoHolders and raftstore.TestOneOrderOfAll have
// many more of these, on pretended machines. ROOKERY_SEED and ROOKERY_RUNS choose some; a seed that has failed stays among those
// of the full test.
func TestNeverTwoHolders(t *testing.T) {
	labtest.Soak(t) // with -short: the walks of test/sim, and TestPodsThatRunOnce for the real freezer
	number := func(name string, otherwise int) int {
		if n, err := strconv.Atoi(os.Getenv(name)); err == nil {
			return n
		}
		return otherwise
	}
	runs := 200
	if testing.Short() {
		runs = 1
	}
	first, runs := number("ROOKERY_SEED", 1), number("ROOKERY_RUNS", runs)
	shared.Begin(t)
	beats := t.TempDir()
	if err := os.Chmod(beats, 0o777); err != nil {
		t.Fatal(err)
	}
	if _, err := shared.Run(t.Context(), "h1", "rookery", "image", "load", filepath.Join(shared.Bin, "busybox.tar")); err != nil {
		t.Fatal(err)
	}
	manifest := filepath.Join(beats, "pods.yaml")
	if err := os.WriteFile(manifest, fmt.Appendf(nil, beating+vaulted, beats, beats), 0o644); err != nil {
		t.Fatal(err)
	}
	shared.Sh(t, "h1", "rookery apply -f "+manifest)
	settled := func() (hosts map[string]string) {
		t.Helper()
		shared.AllReady(t, patience)
		eventually(t, patience, func() (err error) { hosts, err = beatsAt(t, "h1", 4); return err })
		return hosts
	}
	shared.Scale(t, "h1", 2)
	hosts := settled()
	for seed := first; seed < first+runs && !t.Failed(); seed++ {
		before, began := neverTwo(t, beats), time.Now()
		fate := rand.New(rand.NewPCG(uint64(seed), 0))
		pods := slices.Sorted(maps.Keys(hosts))
		asked := startClients(t, seed)
		shared.Sh(t, "h1", "rookery -n hello rollout restart deployment/hello")
		what := trouble(t, seed, fate, hosts[pods[fate.IntN(len(pods))]])
		t.Logf("seed %d: %s", seed, what)
		hosts = settled()
		labtest.Shows(t, shared.Lab, patience, "h1", "rookery -n hello rollout status deployment/hello", "successfully rolled out")
		time.Sleep(time.Second) // in which a pod that was adopted by mistake would write
		asked.check(t)
		shared.Agree(t)
		t.Logf("%d pods moved, %d lines were in no copy so far, all well after %.0f s", neverTwo(t, beats)-before, checkVault(t, beats), time.Since(began).Seconds())
	}
	shared.Sh(t, "h1", "rookery -n hello delete statefulset beat vault")
	noBeats(t)
	shared.Sh(t, "h1", "rookery -n hello delete pvc --all")
}

// checkVault wants the log on the volume to be without a gap, and to have all that was acknowledged. Copies are made now and
// then, so a pod that was replaced may have taken the lines of its last half minute with it, but no earlier ones.
func checkVault(t *testing.T, beats string) (gone int) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(beats, "acknowledged.*"))
	told := map[string][]byte{}
	for _, file := range files {
		if err == nil {
			told[filepath.Ext(file)[1:]], err = os.ReadFile(file)
		}
	}
	if err != nil || len(told) == 0 {
		t.Fatal("nothing was acknowledged: ", err)
	}
	defer labtest.NoRetry(t)
	var out string
	eventually(t, patience, func() (err error) {
		out, err = shared.Run(t.Context(), "h1", "rookery", "-n", "hello", "exec", "vault-0", "--", "sh", "-c", "echo $UID; cat /data/log")
		return err
	})
	holder, log, _ := strings.Cut(out, "\n")
	there := map[string]bool{}
	for line := range strings.Lines(log) {
		if there[line] = true; !strings.HasPrefix(line, fmt.Sprint(len(there), " ")) {
			labtest.Lost(t, "line %d of the log is %q", len(there), line)
			return gone
		}
	}
	for uid, text := range told {
		lines := slices.Collect(strings.Lines(string(text)))
		for i, line := range lines {
			if there[line] {
				continue
			}
			if gone++; uid == holder || len(lines)-i > 30*linesPerSecond {
				labtest.Lost(t, "%q is gone, the %d. of %d lines that pod %s has acknowledged", line, i+1, len(lines), uid)
				return gone
			}
		}
	}
	return gone
}

// linesPerSecond does the pod of [vaulted] write at most.
const linesPerSecond = 10
