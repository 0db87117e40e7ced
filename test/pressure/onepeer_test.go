package pressure

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// home has a web server, and a neighbour that takes 300 MB in its first run. That leaves a file in its layer.
const home = `
name: home
services:
  web:
    image: localhost/busybox:1
    command: [sh, -c, "mkdir -p /www; echo served >/www/index.html; exec httpd -f -p 80 -h /www"]
    ports: ["8080:80"]
    restart: always
    stop_grace_period: 1s
  leak:
    image: localhost/busybox:1
    command:
    - sh
    - -c
    - "if [ -e /leaked ]; then echo back with my files; exec sleep 9999; fi; touch /leaked; dd if=/dev/zero bs=300M count=1 | sleep 9999"
    restart: always
    stop_grace_period: 1s
`

// leave is a script that fills the disk of a directory until so many bytes are free.
func leave(dir string, free int64) string {
	return fmt.Sprintf(`touch %[1]s/filler; free=$(df -B1 --output=avail %[1]s | tail -1)
		fallocate -l $(($(stat -c %%s %[1]s/filler) + free - %[2]d)) %[1]s/filler`, dir, free)
}

// With users' defaults, a single peer keeps a service answering while its disk of 1 TB fills to the last 500 MB and
// a neighbour leaks memory. Even on the last megabytes the service can be stopped and started.
func TestOnePeerKeepsServing(t *testing.T) {
	host := shared.HostDir(labtest.PeerHost)
	dir, image, file := host+"/rookery", host+"/large.img", filepath.Join(t.TempDir(), "compose.yaml")
	if err := os.WriteFile(file, []byte(home), 0o644); err != nil {
		t.Fatal(err)
	}
	onDisk(t, dir, fmt.Sprintf(`truncate -s 1T %[1]s; mkfs.ext4 -q -m 0 -T largefile4 -O ^has_journal -E lazy_itable_init=1 %[1]s
		mount -o loop,nobarrier,noinit_itable %[1]s %[2]s; rm %[1]s; chmod 700 %[2]s; %[3]s`, image, dir, leave(dir, 90e9)))
	sh := func(script string) string { t.Helper(); return shared.Must(t, "sh", "-ec", script) }
	compose := "rookery compose -f " + file + " "
	answers := func() error {
		_, err := shared.Run(t.Context(), lab.Client, "timeout", "20", "busybox", "wget", "-qO-", "http://10.77.0.1:8080/")
		return err
	}
	const identity = `rookery -n home get pods -o 'jsonpath={..containerStatuses[?(@.name=="web")].containerID}'`
	var web string
	undisturbed := func(when string) {
		t.Helper()
		if err, now := answers(), sh(identity); err != nil || now != web {
			t.Fatalf("%s: %v; the container was %s, is %s", when, err, web, now)
		}
	}
	t.Cleanup(func() { sh("rm -f " + dir + "/filler " + dir + "/rest; " + compose + "down") })
	sh(compose + "up -d --wait")
	eventually(t, patience, answers)
	if web = sh(identity); web == "" {
		t.Fatal("the service has no container")
	}
	waitCondition(t, v1.NodeDiskPressure, v1.TaintNodeDiskPressure, v1.ConditionFalse)

	// The kernel's figures are those of the whole machine, so the host is shown its own.
	sh(leave(dir, 500e6) + `
		sed -E 's/^(MemFree|MemAvailable|Buffers|Cached|SwapFree|(Ina|A)ctive\(file\)):.*/\1: 4096 kB/' /proc/meminfo >/dev/shm/meminfo
		mount --bind /dev/shm/meminfo /proc/meminfo`)
	const realMemory = `! grep -q " /proc/meminfo " /proc/mounts || umount -l /proc/meminfo`
	t.Cleanup(func() { sh(realMemory) })
	waitCondition(t, v1.NodeDiskPressure, v1.TaintNodeDiskPressure, v1.ConditionTrue)
	waitCondition(t, v1.NodeMemoryPressure, v1.TaintNodeMemoryPressure, v1.ConditionTrue)
	labtest.Shows(t, shared.Lab, patience, labtest.PeerHost, compose+"logs leak", "back with my files")
	labtest.Shows(t, shared.Lab, patience, labtest.PeerHost, "rookery status", "running out of disk space", "other files", "2 of 2 ready")
	undisturbed("with 500 MB and no memory")

	sh(leave(dir, 10e6))
	labtest.Shows(t, shared.Lab, patience, labtest.PeerHost, "rookery status", "is nearly full")
	undisturbed("with 10 MB")

	// With nothing left no successor could start, so an update stops nothing, even before the Node shows that.
	update := sh("sed s/served/changed/ " + file + " >" + file + ".new; cat /dev/zero >>" + dir + "/rest || true; " +
		"rookery compose -f " + file + ".new up -d 2>&1 || true")
	if !strings.Contains(update, "its new container could not start") {
		t.Errorf("an update on a full disk:\n%s", update)
	}
	undisturbed("on a full disk")
	sh("rm " + dir + "/rest")

	sh(compose + "stop web; " + compose + "start web")
	eventually(t, patience, answers)
	if out := sh("rookery -n home get pods"); strings.Contains(out, "Evicted") {
		t.Errorf("a pod was evicted:\n%s", out)
	}

	// The daemon starts on that disk, as after a reboot.
	move(t, realMemory)
	eventually(t, patience, answers)
	sh("rm " + dir + "/filler")
	waitCondition(t, v1.NodeDiskPressure, v1.TaintNodeDiskPressure, v1.ConditionFalse)
}
