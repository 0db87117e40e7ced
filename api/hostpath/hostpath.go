// Package hostpath says what a path of a machine is to a pod that mounts it. Paths are absolute and clean.
package hostpath

import (
	"slices"
	"strings"
)

// OfEveryMachine tells the paths that describe the machine itself. Whichever a pod runs on, it is to see that one's.
func OfEveryMachine(name string) bool {
	switch name {
	case "/", "/dev", "/dev/log", "/dev/null", "/dev/random", "/dev/urandom", "/dev/kmsg", "/dev/shm", "/dev/disk",
		"/etc", "/etc/localtime", "/etc/timezone", "/etc/TZ", "/etc/machine-id", "/etc/os-release", "/etc/hostname",
		"/etc/hosts", "/etc/resolv.conf", "/etc/passwd", "/etc/group", "/etc/ssl/certs", "/etc/ssl/certs/ca-certificates.crt",
		"/run", "/var/run", "/tmp", "/usr/src", "/var/log", "/var/log/journal", "/var/lib/dbus/machine-id":
		return true
	}
	return below(name, "/proc", "/sys", "/lib/modules", "/usr/lib/modules", "/usr/share/zoneinfo",
		"/run/dbus", "/var/run/dbus", "/run/udev", "/run/log", "/run/systemd")
}

// HoldsData tells whether a path may have files that are lost with the machine, unlike devices and sockets.
func HoldsData(name string) bool {
	return below(name, "/run/media") || !OfEveryMachine(name) && !below(name, "/dev", "/run", "/var/run")
}

func below(name string, dirs ...string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return strings.HasPrefix(name+"/", dir+"/") })
}
