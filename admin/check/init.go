package check

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// BootCure is how a machine without systemd starts its peer.
const BootCure = "have the init system start `podman system service -t 0` and then `rookery up --detach` at boot; " +
	`docs/guides/install.md, "Without systemd", has examples`

// Init looks at how the machine runs Podman's service and the peer.
func Init(ctx context.Context) Finding {
	if _, err := os.Stat("/run/systemd/system"); err != nil {
		return bootScript("/")
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	out, err := exec.CommandContext(ctx, "systemctl", "show", "--property=Environment,ExecStart", "podman.service").Output()
	if err != nil {
		return Finding{"podman.service", Warn, "its systemd unit cannot be read: " + err.Error(),
			"see `systemctl status podman.service`"}
	}
	return podmanLog(string(out))
}

// bootScript looks where init systems other than systemd, and cron, have what they start.
func bootScript(root string) Finding {
	for _, pattern := range []string{
		"etc/rc.local", "etc/local.d/*.start", "etc/init.d/*", "etc/inittab", "etc/sv/*/run", "etc/dinit.d/*",
		"etc/crontab", "etc/cron.d/*", "etc/crontabs/root", "var/spool/cron/crontabs/root", "var/spool/cron/root",
	} {
		files, _ := filepath.Glob(filepath.Join(root, pattern)) // the patterns are well-formed
		for _, file := range files {
			if text, err := os.ReadFile(file); err == nil && bytes.Contains(text, []byte("rookery")) {
				return Finding{What: "start at boot", Level: OK, Found: "no systemd; " + file + " names rookery"}
			}
		}
	}
	return Finding{"start at boot", Warn, "there is no systemd, and no boot script names rookery: the peer stays off after a reboot", BootCure}
}

// podmanLog judges the properties of podman.service.
func podmanLog(properties string) Finding {
	command := "" // with the variable that Podman's own unit has in it
	for line := range strings.Lines(properties) {
		if strings.HasPrefix(line, "ExecStart=") || strings.Contains(properties, "$LOGGING") {
			command += line
		}
	}
	if !strings.Contains(command, "--log-level=info") {
		return Finding{What: "podman.service", Level: OK, Found: "does not log each request"}
	}
	return Finding{"podman.service", Warn, "logs each request, which is seven lines a minute in the journal of an idle peer",
		"`systemctl edit podman.service`, write [Service] and Environment=LOGGING=--log-level=warn, then `systemctl restart podman.service`"}
}
