package mounts

import (
	"cmp"
	"errors"
	"os"
	"syscall"
	"testing"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
	"github.com/rundigitalplatform/rookery/node/spec"
	"github.com/rundigitalplatform/rookery/volume/exposed"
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

func TestAPersistentVolumeIsMountedAsItWasChecked(t *testing.T) {
	privileged.Require(t)
	m, data := New(t.TempDir(), &issuer{}, nil), t.TempDir()
	m.UseDataDir(t.TempDir())
	pod := podOf(t, "{containers: [{name: web, volumeMounts: [{name: v, mountPath: /v}]}], volumes: [{name: v, persistentVolumeClaim: {claimName: c}}]}")
	defer m.Cleanup(pod.UID)
	mount := func(from v1.PersistentVolumeSource) string {
		src := objects{volumes: map[string]*v1.PersistentVolume{"c": {Spec: v1.PersistentVolumeSpec{PersistentVolumeSource: from}}}}
		_, unready := m.Setup(t.Context(), pod, spec.PodInfo{}, src)
		mounts, err := m.Mounts(pod, &pod.Spec.Containers[0], For{})
		if err := cmp.Or(unready, err); err != nil {
			t.Fatal(err)
		}
		return mounts[0].Source
	}
	mount(v1.PersistentVolumeSource{Local: &v1.LocalVolumeSource{Path: data}})
	source := mount(v1.PersistentVolumeSource{HostPath: &v1.HostPathVolumeSource{Path: data + "/a/b"}})
	if err := cmp.Or(os.Rename(data+"/a/b", data+"/old"), os.Symlink(t.TempDir(), data+"/a/b"),
		os.WriteFile(source+"/file", nil, 0o600), os.Remove(data+"/old/file")); err != nil {
		t.Error(err)
	}
	if err := m.create(data+"/a/b/new", true); !errors.As(err, new(*exposed.LinkError)) {
		t.Errorf("creating behind the link: %v", err)
	}
}
