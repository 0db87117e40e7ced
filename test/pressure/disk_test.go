package pressure

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// onSmallDisk moves a directory of the host onto a file system of that size, while the
// daemon does not run, and back at the end of the test.
func onSmallDisk(t *testing.T, dir, size string) {
	t.Helper()
	onDisk(t, dir, fmt.Sprintf("mount -t tmpfs -o size=%s tmpfs %s", size, dir))
}

// onDisk is as onSmallDisk, with a script that mounts the file system.
func onDisk(t *testing.T, dir, mount string) {
	t.Helper()
	move(t, fmt.Sprintf("mkdir -p %[1]s; rm -rf %[1]s.disk; cp -a %[1]s %[1]s.disk; %[2]s; cp -a %[1]s.disk/. %[1]s/", dir, mount))
	t.Cleanup(func() {
		move(t, fmt.Sprintf("rm -rf %[1]s.disk %[1]s/filler; cp -a %[1]s %[1]s.disk; umount -l %[1]s; rm -rf %[1]s; mv %[1]s.disk %[1]s", dir))
	})
}

// move runs a script while the daemon does not run.
func move(t *testing.T, script string) {
	t.Helper()
	if err := shared.Kill(context.Background(), labtest.PeerHost); err != nil {
		t.Fatal(err)
	}
	shared.Must(t, "sh", "-ec", script)
	if err := shared.Start(context.Background(), labtest.PeerHost); err != nil {
		t.Fatal(err)
	}
	shared.Serving(t)
}

// fill takes all space that is left in a directory.
func fill(t *testing.T, dir string) {
	t.Helper()
	out, err := shared.Try(t, "dd", "if=/dev/zero", "of="+dir+"/filler", "bs=4k")
	if err == nil || !strings.Contains(out, "No space left") {
		t.Fatalf("filling the disk: %v: %s", err, out)
	}
}

// With a full disk under the cluster's state nothing large can be written and everybody is
// told why; what runs runs on, and with space all is as before.
func TestFullDiskUnderTheState(t *testing.T) {
	dir := shared.HostDir(labtest.PeerHost) + "/rookery"
	onSmallDisk(t, dir, "256m")
	shared.Create(t, fmt.Sprintf(labtest.Plain, "full"))
	shared.WaitReady(t, patience, "full")
	ids := shared.Identities(t, "full")
	fill(t, dir)
	var failure error
	eventually(t, patience, func() error {
		for range 50 { // preallocated space takes some
			_, err := shared.API.CoreV1().ConfigMaps(v1.NamespaceDefault).Create(t.Context(), &v1.ConfigMap{
				ObjectMeta: metav1.ObjectMeta{GenerateName: "full-"}, Data: map[string]string{"data": strings.Repeat("x", 100<<10)},
			}, metav1.CreateOptions{})
			if err != nil {
				failure = err
				return nil
			}
		}
		return fmt.Errorf("writes succeed on a full disk")
	})
	t.Logf("a write fails with: %v", failure)
	if !strings.Contains(failure.Error(), "no space left on device") {
		t.Errorf("the error does not say why")
	}
	if _, err := shared.Pod("full"); err != nil {
		t.Errorf("reading does not work: %v", err)
	}
	if out, err := shared.Try(t, "rookery", "status"); err != nil || !strings.Contains(out, "space") {
		t.Errorf("status does not say it: %s, %v", out, err)
	}
	if all := shared.Containers(t, "full"); len(all["web"]) != 1 || all["web"][0].State != "running" {
		t.Errorf("containers are %v", all)
	}
	shared.Must(t, "rm", dir+"/filler")
	took := eventually(t, patience, func() error {
		_, err := shared.API.CoreV1().ConfigMaps(v1.NamespaceDefault).Create(t.Context(), &v1.ConfigMap{ObjectMeta: metav1.ObjectMeta{GenerateName: "full-"}}, metav1.CreateOptions{})
		return err
	})
	t.Logf("writes are back %.1fs after space was", took.Seconds())
	shared.WaitReady(t, patience, "full")
	shared.Same(t, "full", ids)
	shared.Clear(t)
}

// With a full disk under the pods' directories a new pod waits and says why, and
// starts when there is space.
func TestFullDiskUnderThePods(t *testing.T) {
	labtest.Soak(t) // with -short: the full disks under the state and the volumes
	dir := shared.HostDir(labtest.PeerHost) + "/rookery/pods"
	onSmallDisk(t, dir, "1m")
	shared.Create(t, fmt.Sprintf(labtest.Plain, "roomy"))
	shared.WaitReady(t, patience, "roomy")
	ids := shared.Identities(t, "roomy")
	fill(t, dir)
	shared.Create(t, fmt.Sprintf(labtest.Plain, "cramped"))
	eventually(t, 30*time.Second, func() error {
		list, err := shared.API.CoreV1().Events(v1.NamespaceDefault).List(t.Context(), metav1.ListOptions{FieldSelector: "involvedObject.name=cramped"})
		if err != nil {
			return err
		}
		var all []string
		for _, e := range list.Items {
			if e.Type == v1.EventTypeWarning && strings.Contains(e.Message, "no space left on device") {
				t.Logf("%s: %s", e.Reason, e.Message)
				return nil
			}
			all = append(all, e.Reason+": "+e.Message)
		}
		return fmt.Errorf("no event says why: %q", all)
	})
	shared.Must(t, "rm", dir+"/filler")
	shared.WaitReady(t, patience, "cramped", "roomy")
	shared.Same(t, "roomy", ids)
	shared.Clear(t)
}
