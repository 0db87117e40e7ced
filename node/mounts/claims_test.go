package mounts

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	v1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
	"github.com/rundigitalplatform/rookery/node/spec"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/store/directory"
)

// opener has the volumes of a directory.
type opener struct{ *directory.Store }

func (opener) Outdated(string, string) bool { return false }
func (opener) Moving() func()               { return func() {} }

func (o opener) Open(_ context.Context, pv *v1.PersistentVolume) (string, error) {
	return o.Path(volume.Name(pv))
}

func TestClaims(t *testing.T) {
	dir := t.TempDir()
	store := directory.New(filepath.Join(dir, "store"))
	if err := store.Create(t.Context(), "kept", 0); err != nil {
		t.Fatal(err)
	}
	kept, err := store.Path("kept")
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct{ name, pv, want string }{
		{"ours", "csi: {driver: volumes.rookery.io, volumeHandle: kept}", kept},
		{"ours, too early", "csi: {driver: volumes.rookery.io, volumeHandle: none}", "error: PersistentVolume pv is being provisioned"},
		{"a path out of the store", "csi: {driver: volumes.rookery.io, volumeHandle: ../kept}", `error: PersistentVolume pv cannot be made yet: "../kept" is not a valid volume name`},
		{"of another driver", "csi: {driver: ebs.csi.aws.com, volumeHandle: kept}", "error: PersistentVolume pv is of a kind that is not supported"},
		{"host path", "hostPath: {path: " + dir + "/new, type: DirectoryOrCreate}", dir + "/new"},
		{"local", "local: {path: " + dir + "}", dir},
		{"local that is not there", "local: {path: " + dir + "/none}", "error: PersistentVolume pv: stat " + dir + "/none: no such file or directory: create it"},
		{"a block device", "{volumeMode: Block, local: {path: " + dir + "}}", "error: PersistentVolume pv has volumeMode Block"},
	} {
		pv := &v1.PersistentVolume{}
		if err := yaml.Unmarshal([]byte(tt.pv), &pv.Spec); err != nil {
			t.Fatal(err)
		}
		pv.Name = "pv"
		m := New(t.TempDir(), &issuer{}, opener{store})
		pod := podOf(t, "{containers: [{name: web, volumeMounts: [{name: v, mountPath: /data}]}], volumes: [{name: v, persistentVolumeClaim: {claimName: c}}]}")
		src := objects{volumes: map[string]*v1.PersistentVolume{"c": pv}}
		have := ""
		for range 2 { // as after a restart
			if _, err := m.Setup(t.Context(), pod, spec.PodInfo{}, src); err != nil {
				have = "error: " + strings.TrimPrefix(err.Error(), `volume "v": `)
				continue
			}
			mounts, err := m.Mounts(pod, &pod.Spec.Containers[0], For{})
			if err != nil || mounts[0].ReadOnly {
				t.Errorf("%s: %+v, %v", tt.name, mounts, err)
				continue
			}
			have = mounts[0].Source
		}
		if have != tt.want && !(strings.HasPrefix(tt.want, "error: ") && strings.HasPrefix(have, tt.want)) {
			t.Errorf("%s: have %s\nwant %s", tt.name, have, tt.want)
		}
		if err := os.WriteFile(filepath.Join(kept, "file"), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := m.Cleanup(pod.UID); err != nil {
			t.Error(err)
		}
		if _, err := os.Stat(filepath.Join(kept, "file")); err != nil {
			t.Errorf("%s: what is in the volume went with the pod: %v", tt.name, err)
		}
	}
}

// An empty volume does not take the place of one whose files are lost.
func TestLostVolume(t *testing.T) {
	pv := &v1.PersistentVolume{}
	if err := yaml.Unmarshal([]byte("{metadata: {name: pv, annotations: {rookery.io/volume-made: 'true'}}, spec: {csi: {driver: volumes.rookery.io, volumeHandle: gone}}}"), pv); err != nil {
		t.Fatal(err)
	}
	m := New(t.TempDir(), &issuer{}, opener{directory.New(t.TempDir())})
	pod := podOf(t, "{containers: [{name: web}], volumes: [{name: v, persistentVolumeClaim: {claimName: c}}]}")
	_, err := m.Setup(t.Context(), pod, spec.PodInfo{}, objects{volumes: map[string]*v1.PersistentVolume{"c": pv}})
	if err == nil || !strings.Contains(err.Error(), "PersistentVolume pv has lost its files") || !strings.Contains(err.Error(), "delete the claim") {
		t.Errorf("got %v", err)
	}
}

func TestFSGroupOfVolume(t *testing.T) {
	privileged.Require(t)
	dir := t.TempDir()
	file, outside := filepath.Join(dir, "below", "file"), filepath.Join(t.TempDir(), "outside")
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{file, outside} {
		if err := os.WriteFile(name, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink(outside, filepath.Join(dir, "link")); err != nil {
		t.Fatal(err)
	}
	expect := func(name string, gid uint32, mode os.FileMode) {
		t.Helper()
		info, err := os.Stat(name)
		if err != nil || info.Sys().(*syscall.Stat_t).Gid != gid || info.Mode() != mode {
			t.Errorf("%s: group %d, mode %s, want %d, %s", name, info.Sys().(*syscall.Stat_t).Gid, info.Mode(), gid, mode)
		}
	}
	mismatch := v1.FSGroupChangeOnRootMismatch
	if err := giveTo(dir, 2000, &mismatch); err != nil {
		t.Fatal(err)
	}
	expect(filepath.Dir(file), 2000, os.ModeDir|os.ModeSetgid|0o770)
	expect(file, 2000, 0o660)
	expect(outside, 0, 0o600)
	if err := os.Chown(file, 0, 0); err != nil {
		t.Fatal(err)
	}
	if err := giveTo(dir, 2000, &mismatch); err != nil {
		t.Fatal(err)
	}
	expect(file, 0, 0o660)
	if err := giveTo(dir, 2000, nil); err != nil {
		t.Fatal(err)
	}
	expect(file, 2000, 0o660)

	events, err := syscall.InotifyInit1(syscall.IN_NONBLOCK | syscall.IN_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Close(events)
	_, err = syscall.InotifyAddWatch(events, filepath.Dir(file), syscall.IN_ATTRIB)
	if err := errors.Join(err, giveTo(dir, 2000, nil)); err != nil {
		t.Fatal(err)
	}
	if _, err := syscall.Read(events, make([]byte, 4096)); !errors.Is(err, syscall.EAGAIN) {
		t.Errorf("files that were the group's already were changed: %v", err)
	}
}
