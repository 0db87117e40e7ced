package packages

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/internal/testing/poll"
)

// machine is a fresh Debian that runs systemd, in namespaces.
type machine struct {
	t          *testing.T
	n          int
	name, root string
	boot       *exec.Cmd
	first      string // the process id of its systemd
}

// network is a cable of each machine to one switch.
func network(t *testing.T, machines int) {
	t.Helper()
	script := `ip netns add rookery-fresh; ip -n rookery-fresh link add lan type bridge; ip -n rookery-fresh link set lan up
for n in $(seq $0); do
  ip netns add rookery-fresh$n
  ip -n rookery-fresh link add port$n type veth peer name eth0 netns rookery-fresh$n
  ip -n rookery-fresh link set port$n master lan up
  ip -n rookery-fresh$n link set lo up
  ip -n rookery-fresh$n link set eth0 up
  ip -n rookery-fresh$n address add 10.78.0.$n/24 dev eth0
  ip -n rookery-fresh$n route add default via 10.78.0.254
done`
	t.Cleanup(func() {
		for n := range machines + 1 {
			name := "rookery-fresh"
			if n > 0 {
				name += strconv.Itoa(n)
			}
			if out, err := exec.Command("ip", "netns", "delete", name).CombinedOutput(); err != nil {
				t.Errorf("delete network %s: %v %s", name, err, out)
			}
		}
	})
	if out, err := exec.Command("sh", "-ec", script, strconv.Itoa(machines)).CombinedOutput(); err != nil {
		t.Fatalf("%v %s", err, out)
	}
}

// newMachine copies a fresh system, and starts it.
func newMachine(t *testing.T, n int, fresh, key string) *machine {
	t.Helper()
	m := &machine{t: t, n: n, name: fmt.Sprintf("m%d", n), root: filepath.Join(t.TempDir(), "root")}
	// What a machine of namespaces lacks (see test/lab/host.go): a machine of its own needs neither runc nor these limits.
	script := `cp -a "$0" "$1"
rm -f "$1/etc/machine-id"; : >"$1/etc/machine-id"
echo "$2" >"$1/etc/hostname"
echo "127.0.0.1 localhost $2" >"$1/etc/hosts"
echo 'nameserver 127.0.0.1' >"$1/etc/resolv.conf"
mkdir -p -m 700 "$1/root/.ssh" "$1/etc/containers"
cp "$3" "$1/root/.ssh/id_ed25519"; cp "$3.pub" "$1/root/.ssh/authorized_keys"
mkdir -p "$1/etc/systemd/system/rookery.service.d" # its disk is that of whoever runs this, however full
printf '[Service]\nEnvironment=%s\n' 'ROOKERY_EVICTION_HARD=nodefs.available=1Gi,imagefs.available=1Gi' >"$1/etc/systemd/system/rookery.service.d/disk.conf"
ln -s /dev/null "$1/etc/systemd/system/run-rpc_pipefs.mount" # nfs-common's, which fails on a kernel without NFS
chroot "$1" sh -c 'dpkg -i /var/cache/apt/archives/runc*.deb' >/dev/null
printf '[containers]\ndefault_ulimits = ["nofile=16384:16384", "nproc=32768:32768"]\n[engine]\nruntime = "runc"\n' >"$1/etc/containers/containers.conf"`
	if out, err := exec.Command("sh", "-ec", script, fresh, m.root, m.name, key).CombinedOutput(); err != nil {
		t.Fatalf("%v %s", err, out)
	}
	t.Cleanup(func() {
		m.off()
		groups, _ := filepath.Glob("/sys/fs/cgroup/*/rookery-fresh-" + m.name)
		for _, group := range append(groups, "/sys/fs/cgroup/rookery-fresh-"+m.name) {
			removeGroups(group)
		}
	})
	m.on()
	return m
}

// removeGroups removes a control group with those in it.
func removeGroups(root string) {
	var all []string
	_ = filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() {
			all = append(all, path)
		}
		return nil
	})
	slices.Reverse(all)
	for _, dir := range all {
		_ = os.Remove(dir) // one that is still in use goes with the machine that runs this
	}
}

// on boots it, and waits until systemd has started what it has to.
func (m *machine) on() {
	m.t.Helper()
	m.boot = exec.Command("./boot.sh", m.root, fmt.Sprintf("rookery-fresh%d", m.n), "rookery-fresh-"+m.name)
	var out bytes.Buffer
	m.boot.Stdout, m.boot.Stderr = &out, &out
	if err := m.boot.Start(); err != nil {
		m.t.Fatal(err)
	}
	m.eventually(time.Minute, func() error {
		// boot.sh has become unshare, whose child is systemd.
		children, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", m.boot.Process.Pid))
		if err != nil {
			return err
		}
		m.first = strings.TrimSpace(string(children))
		state, err := m.try("systemctl is-system-running || systemctl --failed")
		if strings.TrimSpace(state) != "running" {
			return fmt.Errorf("%s (error: %v): %s", state, err, out.String())
		}
		return nil
	})
}

// off takes its power.
func (m *machine) off() {
	if pid, err := strconv.Atoi(m.first); err == nil && m.boot.ProcessState == nil {
		if process, err := os.FindProcess(pid); err == nil {
			_ = process.Kill() // it may be off
		}
		_ = m.boot.Wait()
	}
}

func (m *machine) try(line string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "nsenter", "--target", m.first, "--mount", "--pid", "--ipc", "--uts", "--cgroup", "--net", "--root", "--wd", "sh", "-ec", line)
	cmd.Env = []string{"HOME=/root", "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "LANG=C.UTF-8", "DEBIAN_FRONTEND=noninteractive"}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// sh runs a line as root on the machine, which must succeed.
func (m *machine) sh(line string) string {
	m.t.Helper()
	out, err := m.try(line)
	if err != nil {
		m.t.Fatalf("%s: %s: %v\n%s", m.name, line, err, out)
	}
	return out
}

// shows runs a line until it succeeds and prints this.
func (m *machine) shows(within time.Duration, line, want string) {
	m.t.Helper()
	m.eventually(within, func() error {
		out, err := m.try(line)
		if err == nil && !strings.Contains(out, want) {
			err = errors.New("it lacks " + want)
		}
		if err != nil {
			return fmt.Errorf("%s: %s: %w\n%s", m.name, line, err, out)
		}
		return nil
	})
}

func (m *machine) eventually(within time.Duration, what func() error) {
	m.t.Helper()
	poll.Gently(m.t, within, what)
}
