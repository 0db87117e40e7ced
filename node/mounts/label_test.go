package mounts

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/node/spec"
	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

const testLabel = "system_u:object_r:container_file_t:s0"

// labelOf works without SELinux too: root may then set the attribute as any other.
func labelOf(path string) string {
	buf := make([]byte, 256)
	n, _ := unix.Lgetxattr(path, beneath.Label, buf)
	return strings.TrimRight(string(buf[:max(n, 0)]), "\x00")
}

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func localVolume(path string) objects {
	pv := &v1.PersistentVolume{Spec: v1.PersistentVolumeSpec{PersistentVolumeSource: v1.PersistentVolumeSource{Local: &v1.LocalVolumeSource{Path: path}}}}
	return objects{volumes: map[string]*v1.PersistentVolume{"c": pv}}
}

func TestWhatIsMadeIsLabelled(t *testing.T) {
	host, claimed := t.TempDir(), t.TempDir()
	must(t, os.MkdirAll(claimed+"/deep/\xff", 0o755), os.Symlink(host, claimed+"/deep/out"))
	m := New(t.TempDir(), &issuer{}, nil)
	m.UseLabel(testLabel)
	pod := podOf(t, `{containers: [{name: web, terminationMessagePath: /end, volumeMounts: [
		{name: a, mountPath: /a}, {name: b, mountPath: /b}, {name: c, mountPath: /c}, {name: d, mountPath: /d}, {name: host, mountPath: /host}]}],
	  volumes: [{name: a, emptyDir: {}}, {name: b, downwardAPI: {items: [{path: x/name, fieldRef: {fieldPath: metadata.name}}]}},
		{name: c, persistentVolumeClaim: {claimName: c}}, {name: d, projected: {sources: [{serviceAccountToken: {path: token}}]}},
		{name: host, hostPath: {path: `+host+`}}]}`)
	_, err := m.Setup(t.Context(), pod, spec.PodInfo{}, localVolume(claimed))
	must(t, err, m.WriteEtc(pod, Etc{}))
	mounts, err := m.Mounts(pod, &pod.Spec.Containers[0], For{})
	if err != nil || len(mounts) != 9 {
		t.Fatal(mounts, err)
	}
	for _, mount := range mounts {
		must(t, filepath.WalkDir(mount.Source, func(path string, _ fs.DirEntry, err error) error {
			if have := labelOf(path); (have == testLabel) == (mount.Target == "/host") {
				t.Errorf("%s: %s has the label %q", mount.Target, path, have)
			}
			return err
		}))
	}
}

// Each new pod finds all of a claim labelled, whoever has put files there, unless it trusts the top.
func TestClaimIsLabelledForEachPod(t *testing.T) {
	const foreign = "system_u:object_r:container_file_t:s0:c1,c2"
	claimed := t.TempDir()
	file := claimed + "/file"
	must(t, os.WriteFile(file, nil, 0o644))
	for _, tt := range []struct{ name, context, want string }{
		{"the first", "{fsGroupChangePolicy: OnRootMismatch}", testLabel},
		{"the next", "{}", testLabel},
		{"one that trusts the top", "{fsGroupChangePolicy: OnRootMismatch}", foreign},
	} {
		must(t, unix.Setxattr(file, beneath.Label, []byte(foreign), 0))
		m := New(t.TempDir(), &issuer{}, nil)
		m.UseLabel(testLabel)
		pod := podOf(t, "{securityContext: "+tt.context+", containers: [{name: web}], volumes: [{name: v, persistentVolumeClaim: {claimName: c}}]}")
		if _, err := m.Setup(t.Context(), pod, spec.PodInfo{}, localVolume(claimed)); err != nil || labelOf(file) != tt.want {
			t.Errorf("%s: %q, %v", tt.name, labelOf(file), err)
		}
	}
}

func TestDirectoriesOfTheSystem(t *testing.T) {
	for dir, want := range map[string]bool{
		"/": true, "/home": true, "/var/lib": true, "/etc/ssh": true, "/usr": true, "/usr/bin": true,
		"/home/me/data": false, "/mnt/disk": false, "/var/lib/rookery/volumes/local/a/data": false, "/usr/local/data": false, "/etcd": false,
	} {
		if ofTheSystem(dir) != want {
			t.Errorf("%s: want %v", dir, want)
		}
	}
}
