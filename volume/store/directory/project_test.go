package directory

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
	"github.com/rundigitalplatform/rookery/volume/volumetest"
)

const fillEnv = "ROOKERY_TEST_FILL"

// TestMain is a pod, too: it writes to a file of its volume until that fails.
func TestMain(m *testing.M) {
	if file := os.Getenv(fillEnv); file != "" {
		f, err := os.Create("/proc/self/fd/3/" + file)
		for err == nil {
			_, err = f.Write(make([]byte, 1<<16))
		}
		os.Stdout.WriteString(err.Error())
		os.Exit(0)
	}
	os.Exit(volumetest.Main(m))
}

// fill writes to a new file as an ordinary user until that fails, and returns how much that was and what it said.
func fill(t *testing.T, path string) (written int64, why string) {
	t.Helper()
	dir, err := os.Open(filepath.Dir(path)) // a mount leads a pod there, past directories that are not its own
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	var out bytes.Buffer
	cmd := exec.Command("/proc/self/exe")
	cmd.Env, cmd.Stdout, cmd.ExtraFiles = []string{fillEnv + "=" + filepath.Base(path)}, &out, []*os.File{dir}
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 1000, Gid: 1000}}
	if err := cmd.Run(); err != nil {
		t.Fatal(err)
	}
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	return info.Size(), out.String()
}

// A volume takes no more than its size of the disk, whoever has made it, and the others do not notice.
func TestSizes(t *testing.T) {
	for name, format := range map[string]string{"ext4": "mkfs.ext4 -q $0 && tune2fs -O project -Q prjquota $0", "xfs": "mkfs.xfs -q $0"} {
		t.Run(name, func(t *testing.T) {
			image, top := filepath.Join(t.TempDir(), "disk"), t.TempDir()
			if err := errors.Join(os.WriteFile(image, nil, 0o600), os.Truncate(image, 400<<20)); err != nil {
				t.Fatal(err)
			}
			if out, err := exec.Command("sh", "-c", format, image).CombinedOutput(); err != nil {
				t.Skipf("%s: %v: %s", format, err, out)
			}
			for option, want := range map[string]bool{"noquota": false, "prjquota": true} {
				if out, err := exec.Command("mount", "-o", "loop,"+option, image, top).CombinedOutput(); err != nil {
					t.Skipf("this kernel has no quotas for %s: %s", name, out)
				}
				if yes, err := Enforces(top); err != nil || yes != want {
					t.Errorf("%s enforces sizes: %t, %v", option, yes, err)
				}
				if err := unix.Unmount(top, 0); err != nil {
					t.Fatal(err)
				}
			}
			if out, err := exec.Command("mount", "-o", "loop,prjquota", image, top).CombinedOutput(); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
			t.Cleanup(func() {
				if err := unix.Unmount(top, 0); err != nil {
					t.Error(err)
				}
			})
			if err := os.Chmod(top, 0o755); err != nil {
				t.Fatal(err)
			}
			sizes(t, filepath.Join(top, "volumes"))
		})
	}
}

// On btrfs a volume is a subvolume, if somebody has turned quotas on.
func TestSizesOnBtrfs(t *testing.T) {
	privileged.Require(t)
	image, top := filepath.Join(t.TempDir(), "disk"), t.TempDir()
	if out, err := exec.Command("sh", "-c", "truncate -s 400M $0 && mkfs.btrfs -q $0 && mount -o loop $0 $1 && chmod 755 $1", image, top).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	t.Cleanup(func() {
		if err := unix.Unmount(top, 0); err != nil {
			t.Error(err)
		}
	})
	s := New(filepath.Join(top, "volumes"))
	old := create(t, s, "old", 10*mib)
	if yes, err := Enforces(top); err != nil || yes {
		t.Errorf("without quotas it enforces sizes: %t, %v", yes, err)
	}
	if out, err := exec.Command("btrfs", "quota", "enable", top).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if yes, err := Enforces(top); err != nil || !yes {
		t.Errorf("it enforces sizes: %t, %v", yes, err)
	}
	a := create(t, s, "a", 10*mib)
	holds(t, filepath.Join(a, "file"), 10*mib)
	create(t, s, "a", 20*mib)
	holds(t, filepath.Join(a, "more"), 10*mib)
	create(t, s, "old", 10*mib)
	if written, why := fill(t, filepath.Join(old, "file")); written < 100*mib {
		t.Errorf("a plain directory took %d KiB: %s", written>>10, why)
	}
	if err := s.Remove(t.Context(), "a"); err != nil {
		t.Error(err)
	}
}

func create(t *testing.T, s *Store, name string, size int64) string {
	t.Helper()
	if err := s.Create(t.Context(), name, size); err != nil {
		t.Fatal(err)
	}
	path, err := s.Path(name)
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// holds fails unless a file can take just about so many bytes.
func holds(t *testing.T, path string, size int64) {
	t.Helper()
	written, why := fill(t, path)
	if written < size*8/10 || written > size || !strings.Contains(why, "no space left") && !strings.Contains(why, "quota exceeded") {
		t.Errorf("%s took %d KiB of %d: %s", path, written>>10, size>>10, why)
	}
}

const mib = 1 << 20

func sizes(t *testing.T, dir string) {
	s := New(dir)
	a, b := create(t, s, "a", 10*mib), create(t, s, "b", 20*mib)
	holds(t, filepath.Join(a, "file"), 10*mib)
	holds(t, filepath.Join(b, "file"), 20*mib)
	create(t, s, "a", 15*mib)
	holds(t, filepath.Join(a, "more"), 5*mib)
	if err := s.Remove(t.Context(), "a"); err != nil {
		t.Fatal(err)
	}

	// One of an earlier version, with files in it, gets its size at the next start.
	old := filepath.Join(dir, "old", data)
	below := filepath.Join(old, "below")
	if err := errors.Join(os.MkdirAll(below, 0o777), os.Chmod(old, 0o777), os.Chmod(below, 0o777), os.WriteFile(filepath.Join(below, "file"), make([]byte, 5*mib), 0o600), os.Symlink("/dev/zero", filepath.Join(old, "link"))); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		create(t, s, "old", 10*mib)
	}
	holds(t, filepath.Join(below, "more"), 5*mib)
	if err := os.Rename(filepath.Join(below, "file"), filepath.Join(old, "file")); err != nil {
		t.Error(err)
	}
	all := map[uint32]string{}
	for _, name := range []string{"b", "old"} {
		id, err := projectOf(filepath.Join(dir, name))
		if err != nil || id < firstProject || all[id] != "" {
			t.Errorf("%s has project %d, as %q: %v", name, id, all[id], err)
		}
		all[id] = name
	}
	free := create(t, s, "free", 0)
	if written, why := fill(t, filepath.Join(free, "file")); written < 100*mib {
		t.Errorf("a volume without a size took %d KiB: %s", written>>10, why)
	}
}
