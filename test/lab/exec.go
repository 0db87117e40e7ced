package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"time"
)

// env is the environment of everything that runs in a host.
func (l *Lab) env(host string) []string {
	d := l.HostDir(host)
	kubeconfig := filepath.Join(d, "rookery", "admin.kubeconfig")
	if host == Client {
		kubeconfig = filepath.Join(d, "admin.kubeconfig")
	}
	env := []string{
		"PATH=" + l.systemd(host) + ":" + l.own(host) + ":" + l.Bin + ":/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
		"HOME=" + d, "LANG=C.UTF-8", "TERM=" + os.Getenv("TERM"),
		"XDG_CACHE_HOME=" + l.path(cache),
		"KUBECONFIG=" + kubeconfig,
		"ROOKERY_CONFIG=" + d + "/rookery.yaml",
	}
	// Not the machine's: nobody is there unless a test starts a bus. A system has its own, which is asked next.
	bus := "DBUS_SYSTEM_BUS_ADDRESS=" + l.SystemBus(host)
	if l.Boots(host) {
		env = append(env, bus+";unix:path=/run/dbus/system_bus_socket", "LAB_SYSTEM="+l.System)
	} else {
		env = append(env, bus, "CONTAINERS_CONF="+d+"/containers.conf", "CONTAINERS_REGISTRIES_CONF="+d+"/registries.conf")
	}
	if l.rookery(host) == filepath.Join(l.Bin, "rookery") { // an earlier one refuses settings that it does not know
		env = append(env, "ROOKERY_POD_LOGS_DIR="+d+"/logs/pods", "ROOKERY_TPM="+d+"/tpm") // not the machine's
	}
	return append(env, l.Env...)
}

// Install gives a host a rookery of its own: its commands are that one at once, its daemon from the next start on. With "" it
// has the lab's again, as it had at first.
func (l *Lab) Install(host, program string) error {
	if err := os.RemoveAll(l.own(host)); err != nil || program == "" {
		return err
	}
	program, err := filepath.Abs(program)
	if err != nil {
		return err
	}
	return errors.Join(os.Mkdir(l.own(host), 0o755), os.Symlink(program, filepath.Join(l.own(host), "rookery")))
}

// own is the directory of the programs that a host has in the place of the lab's.
func (l *Lab) own(host string) string { return filepath.Join(l.HostDir(host), "bin") }

// rookery is the program that is the host's peer.
func (l *Lab) rookery(host string) string {
	own := filepath.Join(l.own(host), "rookery")
	if _, err := os.Stat(own); err == nil {
		return own
	}
	return filepath.Join(l.Bin, "rookery")
}

// cache is the hosts' cache, below the lab's directory.
const cache = "cache"

// shareCache has the hosts find what rookery has unpacked for this user before, since each lab would spend 2 s of a core on it.
func (l *Lab) shareCache() error {
	mine, err := os.UserCacheDir()
	if err != nil { // no HOME: nothing was unpacked
		return nil
	}
	mine = filepath.Join(mine, "rookery")
	if err := errors.Join(os.MkdirAll(mine, 0o700), os.Mkdir(l.path(cache), 0o700)); err != nil {
		return fmt.Errorf("share what is unpacked: %w", err)
	}
	return os.Symlink(mine, filepath.Join(l.path(cache), "rookery"))
}

// SystemBus is the D-Bus address of the host's system bus, on which its logind would be.
func (l *Lab) SystemBus(host string) string {
	return "unix:path=" + filepath.Join(l.HostDir(host), "bus")
}

// enterSystem runs a command in a control group of the host's own, and in the directory $0 if the host has that.
const enterSystem = `echo 0 >/sys/fs/cgroup/init.scope/cgroup.procs; [ ! -d "$0" ] || cd "$0"; exec "$@"`

// Command prepares a command that will run in a host: in its namespaces, with
// KUBECONFIG set, the lab's programs on PATH and this working directory. Its files and the
// machine's are the same, only mounts differ; a host that boots a system has only [Lab.Shared] of them.
func (l *Lab) Command(ctx context.Context, host string, argv ...string) (*exec.Cmd, error) {
	if _, err := l.Host(host); err != nil {
		return nil, err
	}
	resp, err := l.ask(ctx, request{Verb: "pid", Host: host})
	if err != nil {
		return nil, err
	}
	wd, err := os.Getwd()
	if err != nil {
		return nil, err
	}
	where := []string{"--wdns=" + wd, "--"} // --wd would open it among the machine's mounts
	if l.Boots(host) {
		where = []string{"--cgroup", "--", "/bin/sh", "-c", enterSystem, wd}
	}
	enter := []string{"--target", strconv.Itoa(resp.PID), "--mount", "--uts", "--ipc", "--net", "--pid"}
	cmd := exec.CommandContext(ctx, "nsenter", slices.Concat(enter, where, argv)...)
	cmd.Env = append(l.env(host), "PWD="+wd)
	cmd.WaitDelay = time.Minute // the end of ctx kills only nsenter, and its child keeps the pipes
	return cmd, nil
}

// NetworkCommand prepares a command that has a host's network, and everything else of this machine.
func (l *Lab) NetworkCommand(ctx context.Context, host string, argv ...string) *exec.Cmd {
	return exec.CommandContext(ctx, "nsenter", append([]string{"--net=/run/netns/" + l.netns(host), "--"}, argv...)...)
}

// Run runs a command in a host and returns what it printed on both streams.
// A failure carries the output.
func (l *Lab) Run(ctx context.Context, host string, argv ...string) (string, error) {
	cmd, err := l.Command(ctx, host, argv...)
	if err != nil {
		return "", err
	}
	out, err := cmd.CombinedOutput()
	if err != nil {
		return string(out), fmt.Errorf("%s: %v: %w: %s", host, argv, err, out)
	}
	return string(out), nil
}

// Kill ends the peer's daemon with signal 9. Its containers live on.
func (l *Lab) Kill(ctx context.Context, host string) error {
	_, err := l.ask(ctx, request{Verb: "kill", Host: host})
	return err
}

// Crash ends everything on a host at once, as power loss would. What was only
// in the page cache is not lost: the machine's kernel goes on.
func (l *Lab) Crash(ctx context.Context, host string) error {
	_, err := l.ask(ctx, request{Verb: "crash", Host: host})
	return err
}

// Start starts the peer's daemon, and the host under it if that was crashed,
// with the given further flags of `rookery up`; without any, with the lab's.
func (l *Lab) Start(ctx context.Context, host string, flags ...string) error {
	if len(flags) == 0 {
		flags = l.Flags
	}
	_, err := l.ask(ctx, request{Verb: "start", Host: host, Args: flags})
	return err
}
