package mounts

import (
	"cmp"
	"errors"
	"os"
	"syscall"
	"testing"

	"github.com/rundigitalplatform/rookery/internal/host/exposed"
	"github.com/rundigitalplatform/rookery/node/spec"
)

func TestAHostPathFollowsNoContainersLink(t *testing.T) {
	m, data, private := New(t.TempDir(), &issuer{}, nil), t.TempDir(), t.TempDir()
	m.UseDataDir(t.TempDir())
	start := func(path string) (setup, mount error) {
		pod := podOf(t, "{containers: [{name: web, volumeMounts: [{name: v, mountPath: /v}]}], volumes: [{name: v, hostPath: {path: "+path+"}}]}")
		_, setup = m.Setup(t.Context(), pod, spec.PodInfo{}, objects{})
		_, mount = m.Mounts(pod, &pod.Spec.Containers[0], For{})
		return setup, mount
	}
	if err := cmp.Or(os.Symlink(data, private+"/mine"), cmp.Or(start(private+"/mine")), os.Symlink(private, data+"/link")); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{data + "/link", data + "/link/new"} {
		if setup, mount := start(path); !errors.As(setup, new(*exposed.LinkError)) || !errors.As(mount, new(*exposed.LinkError)) {
			t.Errorf("%s: %v, and %v", path, setup, mount)
		}
	}
}

func TestABorrowedPartIsNoLink(t *testing.T) {
	dir := t.TempDir()
	if err := cmp.Or(os.Symlink(".", dir+"/part"), stagePart(dir, "part/new", dir+"/target", staged{})); !errors.Is(err, syscall.ELOOP) {
		t.Errorf("got %v", err)
	}
}
