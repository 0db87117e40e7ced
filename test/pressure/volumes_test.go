package pressure

import (
	"fmt"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// claimed is a pod with a replicated volume of its own.
const claimed = `
apiVersion: v1
kind: Pod
metadata: {name: %s}
spec:
  terminationGracePeriodSeconds: 1
  containers:
  - name: c
    image: localhost/busybox:1
    command: [sleep, "100000"]
    volumeMounts: [{name: data, mountPath: /data}]
  volumes:
  - name: data
    ephemeral: {volumeClaimTemplate: {spec: {storageClassName: replicated, accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Mi}}}}}
`

// On a full disk a volume waits and says why, and is made when there is room. A volume that is full hinders no other one.
func TestFullDiskUnderTheVolumes(t *testing.T) {
	dir := shared.HostDir(labtest.PeerHost) + "/rookery/volumes"
	t.Cleanup(func() {
		move(t, fmt.Sprintf("! mountpoint -q %[1]s/replicated/pool || umount -l %[1]s/replicated/pool; umount %[1]s; rm %[1]s.img; "+
			"touch %[1]s/.rookery-no-mount", dir))
	})
	move(t, fmt.Sprintf("mkdir -p %[1]s; truncate -s 1500M %[1]s.img; mkfs.ext4 -q -m 0 -b 4096 %[1]s.img; mount -o loop %[1]s.img %[1]s", dir))
	shared.Must(t, "fallocate", "-l", "1200M", dir+"/filler")
	shared.Create(t, fmt.Sprintf(claimed, "small"))
	eventually(t, time.Minute, func() error {
		out := shared.Must(t, "rookery", "get", "events", "--field-selector=involvedObject.name=small", "-o", "jsonpath={.items[*].message}")
		if !strings.Contains(out, "to spare: free disk space") {
			return fmt.Errorf("no event says that the disk is full: %s", out)
		}
		return nil
	})
	shared.Must(t, "rm", dir+"/filler")
	shared.Create(t, fmt.Sprintf(claimed, "other"))
	shared.WaitReady(t, patience, "small", "other")

	out, err := shared.Try(t, "rookery", "exec", "small", "--", "dd", "if=/dev/zero", "of=/data/large", "bs=1M", "count=30")
	if err == nil || !strings.Contains(out, "quota exceeded") {
		t.Errorf("a volume of 10 MiB takes 30: %s, %v", out, err)
	}
	if out, err := shared.Try(t, "rookery", "exec", "other", "--", "dd", "if=/dev/zero", "of=/data/large", "bs=1M", "count=8", "conv=fsync"); err != nil {
		t.Errorf("another volume is full, and here is no room: %s, %v", out, err)
	}
	shared.Must(t, "rookery", "exec", "small", "--", "sh", "-ec", "rm /data/large; echo x >/data/x; sync /data/x")
	shared.Clear(t)
	eventually(t, time.Minute, func() error {
		all, err := shared.API.CoreV1().PersistentVolumes().List(t.Context(), metav1.ListOptions{})
		if err == nil && len(all.Items) > 0 {
			err = fmt.Errorf("%d volumes are left", len(all.Items))
		}
		return err
	})
}
