// Package check looks at what a machine offers and tells what it lacks to be a
// peer, each finding with its cure. `rookery check` prints all of it; `rookery
// up` stops at what is fatal. It changes nothing. Kernel features for packets
// are probed by package network, whose findings are added by the caller.
package check

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/docker/go-units"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/dnsserver"
	"github.com/rundigitalplatform/rookery/runtime"
	"github.com/rundigitalplatform/rookery/volume/store/directory"
)

// Level says how bad a finding is.
type Level string

const (
	OK    Level = "ok"
	Warn  Level = "warn"  // a peer runs, but not as well as it could
	Fatal Level = "fatal" // no peer can run like this
)

// Finding is one thing that was looked at.
type Finding struct {
	What  string
	Level Level
	Found string // what is there
	Cure  string // what to do; empty when OK
}

// Error makes a finding an error, in one sentence with its cure.
func (f Finding) Error() string {
	if f.Cure == "" {
		return f.What + ": " + f.Found
	}
	return fmt.Sprintf("%s: %s. %s", f.What, f.Found, f.Cure)
}

// FirstFatal returns the first fatal finding as an error, or nil.
func FirstFatal(all []Finding) error {
	for _, f := range all {
		if f.Level == Fatal {
			return f
		}
	}
	return nil
}

// Root tells whether we may do what a peer does.
func Root() Finding {
	if os.Geteuid() != 0 {
		return Finding{"privileges", Fatal, fmt.Sprintf("running as user %d", os.Geteuid()), "a peer makes network interfaces and containers: run it as root (sudo rookery up)"}
	}
	return Finding{What: "privileges", Level: OK, Found: "root"}
}

// Port is a port that a peer listens on.
type Port struct {
	Network string     // tcp or udp
	Address netip.Addr // invalid: all of the machine's; it need not be there yet
	Number  uint16
	Or      string // what to do if who has it is not to be stopped
	// Without is what goes on without it: then a port that is taken is a warning. Empty: nothing does.
	Without string
}

// Ports tells which of the ports are taken by somebody else.
func Ports(ports []Port) (all []Finding) {
	for _, p := range ports {
		f := Finding{What: fmt.Sprintf("port %d/%s", p.Number, p.Network), Level: OK, Found: "free"}
		if p.Address.IsValid() {
			f.What += " of " + p.Address.String()
		}
		if err := tryListen(p); err != nil {
			f.Level, f.Found = Fatal, "cannot be used: "+err.Error()
			if errors.Is(err, syscall.EADDRINUSE) {
				f.Found = "is in use by another program"
			}
			if p.Without != "" {
				f.Level, f.Found = Warn, f.Found+"; "+p.Without
			}
			f.Cure = fmt.Sprintf("find it with `ss -lnp 'sport = :%d'` and stop it, or %s", p.Number, p.Or)
		}
		all = append(all, f)
	}
	return all
}

func tryListen(p Port) error {
	host := ""
	if p.Address.IsValid() {
		host = p.Address.String()
	}
	at := net.JoinHostPort(host, strconv.Itoa(int(p.Number)))
	lc := net.ListenConfig{Control: dnsserver.Freebind}
	if p.Network == "udp" {
		c, err := lc.ListenPacket(context.Background(), "udp", at)
		if err != nil {
			return err
		}
		return c.Close()
	}
	l, err := lc.Listen(context.Background(), "tcp", at)
	if err != nil {
		return err
	}
	return l.Close()
}

// minFree is what a data directory needs to be of use: room for the state's
// log and snapshots and for pods' small volumes.
const minFree = 64 << 20

// DataDir tells whether dir, or the directory it would be made in, can be written and has room.
func DataDir(dir string) Finding { return dataDir(dir, tryWriting, Fatal) }

// DataDirOfPeer is [DataDir] for a peer that exists. Little room is only a warning then: its applications have to start.
func DataDirOfPeer(dir string) Finding { return dataDir(dir, tryWriting, Warn) }

// DataDirAtRest is [DataDir] by what the file system says of itself: it writes nothing.
func DataDirAtRest(dir string) Finding {
	return dataDir(dir, func(_ string, st *unix.Statfs_t) error {
		if st.Flags&unix.ST_RDONLY != 0 {
			return syscall.EROFS
		}
		return nil
	}, Fatal)
}

// Existing is dir, or the directory that it would be made in.
func Existing(dir string) string {
	for {
		if _, err := os.Stat(dir); err == nil || dir == filepath.Dir(dir) {
			return dir
		}
		dir = filepath.Dir(dir)
	}
}

// tryWriting gives up on a disk that hangs. The write cannot be ended, nor can the process until it returns.
func tryWriting(dir string, _ *unix.Statfs_t) error {
	done := make(chan error, 1)
	go func() {
		tmp, err := os.CreateTemp(dir, ".rookery-check-*")
		if err == nil {
			err = errors.Join(tmp.Close(), os.Remove(tmp.Name()))
		}
		done <- err
	}()
	select {
	case err := <-done:
		return err
	case <-time.After(20 * time.Second):
		return os.ErrDeadlineExceeded
	}
}

// dataDir gives a lack of room the level full.
func dataDir(dir string, writable func(dir string, st *unix.Statfs_t) error, full Level) Finding {
	f := Finding{What: "data directory", Level: OK}
	probe := Existing(dir)
	var st unix.Statfs_t
	if err := unix.Statfs(probe, &st); err != nil {
		return Finding{f.What, Fatal, fmt.Sprintf("%s: %v", probe, err), "choose another with --data-dir"}
	}
	switch err := writable(probe, &st); {
	case errors.Is(err, syscall.EROFS):
		return Finding{f.What, Fatal, dir + " is on a read-only file system", "remount it writable (mount -o remount,rw), check the disk if it turned read-only by itself, or choose another with --data-dir"}
	case errors.Is(err, os.ErrDeadlineExceeded):
		return Finding{f.What, Fatal, "the disk of " + dir + " does not answer", "see `dmesg`; repair or replace the disk, and reboot"}
	case errors.Is(err, syscall.ENOSPC):
		return Finding{f.What, full, dir + " is on a full disk", "free some space, or choose another with --data-dir"}
	case err != nil:
		return Finding{f.What, Fatal, fmt.Sprintf("%s cannot be written: %v", dir, err), "make it writable for root, or choose another with --data-dir"}
	}
	free := st.Bavail * uint64(st.Bsize)
	if free < minFree {
		return Finding{f.What, full, fmt.Sprintf("%s is on a full disk: %s are free, %s needed", dir,
			units.BytesSize(float64(free)), units.BytesSize(minFree)), "free some space, or choose another with --data-dir"}
	}
	f.Found = fmt.Sprintf("%s, %s free", dir, units.BytesSize(float64(free)))
	return f
}

// Clock tells whether the time can be trusted. Nothing of a peer's identity
// depends on it, but tokens, users' certificates and logs do.
func Clock(now time.Time) Finding {
	if now.Year() < 2025 {
		return Finding{"clock", Warn, "it is " + now.Format(time.DateOnly) + " here", "set it with `date`, or install chrony; join tokens and users' certificates are refused when they look expired"}
	}
	var tx unix.Timex
	if state, err := unix.Adjtimex(&tx); err == nil && (state == unix.TIME_ERROR || tx.Status&unix.STA_UNSYNC != 0) {
		return Finding{"clock", Warn, now.Format(time.DateTime) + ", not synchronized", "on a network with a time server install chrony or systemd-timesyncd; a cluster without one works too"}
	}
	return Finding{What: "clock", Level: OK, Found: now.Format(time.DateTime) + ", synchronized"}
}

// Btrfs tells how this machine keeps replicated volumes, which it decides with the first one.
func Btrfs() Finding {
	f := Finding{What: "replicated volumes", Level: OK, Found: "on btrfs, copied every 10 s"}
	if _, err := exec.LookPath("mkfs.btrfs"); err != nil {
		f.Level = Warn
		f.Found = "in plain directories, as mkfs.btrfs is missing: copied every 5 minutes, " +
			"and their pods are frozen during the copy"
		f.Cure = "apt install btrfs-progs, before this machine gets its first replicated volume. " +
			"Where there is no btrfs (RHEL), see docs/guides/storage.md"
	}
	return f
}

// LocalSizes tells whether volumes of the class local, which are below a directory, can get no larger than claimed.
func LocalSizes(dir string) Finding {
	f := Finding{What: "sizes of local volumes", Level: OK, Found: "enforced"}
	dir = Existing(dir)
	switch yes, err := directory.Enforces(dir); {
	case err != nil:
		f.Level, f.Found, f.Cure = Warn, err.Error(), "volumes of the class local work without that"
	case !yes:
		f.Level, f.Found = Warn, "not enforced, as the file system of "+dir+" has no quotas for them"
		f.Cure = "if a volume must not fill the disk: XFS: mount it with prjquota; ext4: `tune2fs -O project -Q prjquota DEVICE` while it is not mounted, then the same; btrfs: `btrfs quota enable " + dir + "`"
	}
	return f
}

// Versions judges a version of the engine: why it cannot be used, and what it lacks.
type Versions struct {
	Check func(runtime.Info) error
	Lacks func(runtime.Info) []string
}

// Hangs is the cure of an engine that answers, but not about all of its containers.
const Hangs = "a container probably hangs on a disk or network share: find it with `ps -eo state,pid,args | grep ^D`, " +
	"then reconnect or unmount that storage"

// Engine tells whether Podman answers, is new enough and can run containers here.
func Engine(ctx context.Context, rt runtime.Runtime, socket string, versions Versions) (all []Finding) {
	info, err := ask(ctx, rt)
	if errors.Is(err, errHeldUp) {
		return []Finding{{"podman", Warn, err.Error(), Hangs}, limits()}
	}
	if err != nil {
		return []Finding{{"podman", Fatal, fmt.Sprintf("does not answer at %s (%v)", socket, err),
			"install it (apt install podman) and start its API: systemctl enable --now podman.socket. Without systemd: podman system service -t 0 unix://" + socket}}
	}
	f := Finding{What: "podman", Level: OK, Found: fmt.Sprintf("%s %s with %s", info.Name, info.Version, info.OCIRuntime)}
	if err := versions.Check(info); err != nil {
		f.Level, f.Found, f.Cure = Fatal, "version "+info.Version, err.Error()
	}
	all = append(all, f)
	for _, lack := range versions.Lacks(info) {
		all = append(all, Finding{"podman " + info.Version, Warn, lack, "upgrade Podman if you need that; everything else works"})
	}
	return append(append(all, cgroups(info), limits()), Controllers(runtime.UnenforcedBy(rt))...)
}

func cgroups(info runtime.Info) Finding {
	switch {
	case info.CgroupV2:
		return Finding{What: "cgroups", Level: OK, Found: "version 2"}
	case hybrid() && strings.Contains(info.OCIRuntime, "crun"):
		return Finding{"cgroups", Fatal, "hybrid, which crun does not support",
			"boot with systemd.unified_cgroup_hierarchy=1, or use runc: apt install runc, and `[engine] runtime = \"runc\"` in /etc/containers/containers.conf"}
	}
	return Finding{"cgroups", Warn, "version 1", "boot with systemd.unified_cgroup_hierarchy=1; limits work with version 1 too, but memory is accounted less exactly"}
}

func hybrid() bool {
	var st unix.Statfs_t
	_, err := os.Stat("/sys/fs/cgroup/unified")
	return err == nil || (unix.Statfs("/sys/fs/cgroup", &st) == nil && st.Type == unix.TMPFS_MAGIC)
}

// limits recognises machines on which raising a hard limit is refused even to
// root, as in many sandboxes: every container would fail with "error setting rlimit".
func limits() Finding {
	var now unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &now); err != nil {
		return Finding{"limits", Warn, err.Error(), "see getrlimit(2)"}
	}
	const podmanWants = 1048576
	raise := unix.Rlimit{Cur: now.Cur, Max: max(now.Max, podmanWants)}
	err := unix.Setrlimit(unix.RLIMIT_NOFILE, &raise)
	if err == nil {
		// Put back what was: a check changes nothing.
		err = unix.Setrlimit(unix.RLIMIT_NOFILE, &now)
	}
	if err == nil {
		return Finding{What: "limits", Level: OK, Found: "can be raised"}
	}
	if set, where := defaultUlimits(); set {
		return Finding{What: "limits", Level: OK, Found: "cannot be raised here; " + where + " tells Podman not to"}
	}
	return Finding{"limits", Fatal, "root may not raise limits here (CAP_SYS_RESOURCE is missing), and Podman does for every container",
		"put `[containers]` and `default_ulimits = [\"nofile=16384:16384\", \"nproc=32768:32768\"]` into /etc/containers/containers.conf and restart Podman"}
}

func defaultUlimits() (bool, string) {
	paths := []string{"/etc/containers/containers.conf"}
	if p := os.Getenv("CONTAINERS_CONF"); p != "" {
		paths = []string{p}
	}
	for _, p := range paths {
		if data, err := os.ReadFile(p); err == nil && strings.Contains(string(data), "\ndefault_ulimits") {
			return true, p
		}
	}
	return false, ""
}
