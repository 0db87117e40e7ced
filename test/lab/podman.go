package lab

import (
	"context"
	"fmt"
	"strings"
)

// KillPodman ends a host's Podman service with signal 9, and nobody answers at its socket until StartPodman. Containers live on.
func (l *Lab) KillPodman(ctx context.Context, host string) error {
	script := signalPodman("KILL")
	if l.Boots(host) { // systemd would start it again at the next request
		script = "mkdir -p /run/systemd/system/podman.service.d; printf '[Service]\\nKillSignal=SIGKILL\\n' >/run/systemd/system/podman.service.d/kill.conf\n" +
			"systemctl daemon-reload; systemctl stop podman.socket podman.service"
	}
	_, err := l.Run(ctx, host, "sh", "-ec", script)
	return err
}

// StartPodman starts a host's Podman service as its boot did, with further flags of podman that have no spaces. It does
// not wait for an answer.
func (l *Lab) StartPodman(ctx context.Context, host string, flags ...string) error {
	more := strings.Join(flags, " ")
	script := fmt.Sprintf("cd %[1]s; rm -f podman.sock; setsid podman %[2]s %[3]s system service -t 0 unix://%[1]s/podman.sock </dev/null >>podman.log 2>&1 &",
		l.HostDir(host), strings.Join(l.PodmanArgs(host), " "), more)
	if l.Boots(host) {
		script = fmt.Sprintf("echo 'FLAGS=%s' >/run/podman-flags; systemctl reset-failed; systemctl start podman.socket podman.service", more)
	}
	_, err := l.Run(ctx, host, "sh", "-ec", script)
	return err
}

// SetPodman breaks or cures a host's Podman.
//
//   - Hung: its service accepts connections and answers none. Containers live on.
//   - Broken: it answers, but its OCI runtime fails. Containers are killed, and cannot start again.
func (l *Lab) SetPodman(ctx context.Context, host string, to State) error {
	const runtimes = `for r in $(command -v runc || true) $(command -v crun || true); do `
	script, known := map[State]string{
		Hung:   signalPodman("STOP"),
		Broken: runtimes + `mount --bind /bin/false $r; done; for c in $(pidof conmon); do pkill -9 -P $c || true; done`,
		OK:     runtimes + `! cmp -s /bin/false $r || umount -l $r; done; ` + signalPodman("CONT"),
	}[to]
	if !known {
		return fmt.Errorf("a Podman can be hung, broken or ok, not %q", to)
	}
	_, err := l.Run(ctx, host, "sh", "-ec", script)
	return err
}

// signalPodman is a script for a host, which sees no processes but its own.
func signalPodman(signal string) string {
	return `for p in $(pidof podman); do grep -qsz '^service$' /proc/$p/cmdline && kill -` + signal + ` $p; done; true`
}
