package mounts

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/host/mountpoint"
	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
	"github.com/rundigitalplatform/rookery/node/spec"
)

func TestAPodWaitsForALateMount(t *testing.T) {
	privileged.Require(t)
	dir, disk := t.TempDir(), t.TempDir()
	mount := func() error { return unix.Mount("nas", disk, "tmpfs", 0, "") }
	if err := mount(); err != nil {
		t.Fatal("cannot mount:", err)
	}
	t.Cleanup(func() { _ = unix.Unmount(disk, 0) }) // unless the test has
	pod := podOf(t, `
containers: [{name: app, volumeMounts: [{name: media, mountPath: /media}]}]
volumes: [{name: media, hostPath: {type: DirectoryOrCreate, path: `+disk+`/media}}]`)
	after := func(what string, err error, waits bool) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		m, told := New(dir, nil, nil), false // as after a reboot
		_, setup := m.Setup(t.Context(), pod, spec.PodInfo{}, objects{})
		_, restart := m.Mounts(pod, &pod.Spec.Containers[0], For{})
		_, missing := os.Stat(disk + "/media")
		m.ShareFaults(func(point, _, _ string) { told = point == disk })
		bare := mountpoint.Unmounted{Dir: disk, Point: disk}
		if errors.Is(setup, bare) != waits || errors.Is(restart, bare) != waits || (missing != nil) != waits || told != waits {
			t.Errorf("%s: setup: %v; restart: %v; the path: %v; reported: %t", what, setup, restart, missing, told)
		}
	}
	after("mounted", nil, false)
	after("late", unix.Unmount(disk, 0), true)
	after("mounted again", mount(), false)
	after("gone", unix.Unmount(disk, 0), true)
	after("gone for good", os.WriteFile(filepath.Join(disk, mountpoint.Waiver), nil, 0o600), false)
}
