package restarts

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// rebooted has an init container whose work in memory is lost with the power: without
// it, once more and first, the main container fails.
const rebooted = `
apiVersion: v1
kind: Pod
metadata: {name: rebooted}
spec:
  terminationGracePeriodSeconds: 1
  initContainers:
  - name: first
    image: localhost/busybox:1
    command: [sh, -c, "echo first >>/starts/order; echo made >/memory/made"]
    volumeMounts: &mounts [{name: starts, mountPath: /starts}, {name: memory, mountPath: /memory}, {name: disk, mountPath: /disk}, {name: kept, mountPath: /kept}, {name: copied, mountPath: /copied}]
  containers:
  - name: web
    image: localhost/busybox:1
    command: [sh, -c, "cat /memory/made && echo web >>/starts/order && echo run | tee -a /disk/runs /copied/runs >>/kept/runs && sync /copied/runs && exec sleep 100000"]
    volumeMounts: *mounts
  volumes:
  - {name: starts, hostPath: {path: %s}}
  - {name: memory, emptyDir: {medium: Memory}}
  - {name: disk, emptyDir: {}}
  - {name: kept, persistentVolumeClaim: {claimName: kept}}
  - {name: copied, ephemeral: {volumeClaimTemplate: {spec: {storageClassName: replicated, accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Mi}}}}}}
`

const kept = `
metadata: {name: kept, annotations: {rookery.io/keep-deleted: "0"}}
spec: {storageClassName: local, accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Mi}}}
`

// After a reboot the pods come back from what the peer has on disk: init containers
// first, what was in memory made anew, what was on disk still there. A persistent volume outlives the pod, too. That the
// peer's certificates have run out meanwhile is no hindrance.
func TestReboot(t *testing.T) {
	claims, claim, starts := shared.API.CoreV1().PersistentVolumeClaims(v1.NamespaceDefault), &v1.PersistentVolumeClaim{}, t.TempDir()
	if err := yaml.Unmarshal([]byte(kept), claim); err != nil {
		t.Fatal(err)
	}
	if _, err := claims.Create(t.Context(), claim, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	shared.Create(t, fmt.Sprintf(rebooted, starts))
	shared.Create(t, fmt.Sprintf(labtest.Plain, "other"))
	shared.WaitReady(t, patience, "rebooted", "other")
	before, err := shared.Pod("rebooted")
	if err != nil {
		t.Fatal(err)
	}
	if err := shared.Crash(t.Context(), labtest.PeerHost); err != nil {
		t.Fatal(err)
	}
	expire(t, filepath.Join(shared.HostDir(labtest.PeerHost), "rookery"))
	at := time.Now()
	if err := shared.Start(t.Context(), labtest.PeerHost); err != nil {
		t.Fatal(err)
	}
	shared.Serving(t)
	shared.Sh(t, "rookery get nodes") // with the administrator's certificate, which was renewed
	eventually(t, 90*time.Second, func() error {
		for _, name := range []string{"rebooted", "other"} {
			p, err := shared.Pod(name)
			if err != nil {
				return err
			}
			if err := labtest.Ready(p); err != nil {
				return err
			}
			for _, s := range p.Status.ContainerStatuses {
				if s.RestartCount != 1 {
					return fmt.Errorf("%s of %s was started again %d times", s.Name, name, s.RestartCount)
				}
			}
		}
		return nil
	})
	t.Logf("pods Ready again %.1fs after the power was back", time.Since(at).Seconds())
	after, err := shared.Pod("rebooted")
	if err != nil {
		t.Fatal(err)
	}
	if after.UID != before.UID || after.Status.PodIP == "" {
		t.Errorf("the pod was %s, is %s with address %q", before.UID, after.UID, after.Status.PodIP)
	}
	if last := after.Status.ContainerStatuses[0].LastTerminationState.Terminated; last == nil || last.ExitCode == 0 {
		t.Errorf("how the run before ended: %+v", last)
	}
	eventually(t, 10*time.Second, func() error { // the program runs, it may not have written yet
		order, err := os.ReadFile(filepath.Join(starts, "order"))
		if err == nil && string(order) != "first\nweb\nfirst\nweb\n" {
			err = fmt.Errorf("order of starts: %q", strings.Fields(string(order)))
		}
		return err
	})
	if out := shared.Sh(t, "rookery exec rebooted -c web -- cat /disk/runs /kept/runs /copied/runs"); strings.Count(out, "run") != 6 {
		labtest.Lost(t, "the volumes on disk hold %q", out)
	}
	shared.Clear(t)
	runs := func() []string {
		all, err := filepath.Glob(shared.HostDir(labtest.PeerHost) + "/rookery/volumes/local/*/data/runs")
		if err != nil {
			t.Fatal(err)
		}
		return all
	}
	if len(runs()) != 1 {
		t.Errorf("without the pod there is %v", runs())
	}
	if err := claims.Delete(t.Context(), claim.Name, metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	eventually(t, 10*time.Second, func() error {
		if left := runs(); len(left) > 0 {
			return fmt.Errorf("without the claim there is %v", left)
		}
		return nil
	})
}
