// Package machines makes machines peers that can be reached by SSH: it looks at one, decides what has to be done there,
// and does that.
package machines

import (
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
)

// Machine is what a look at one has found.
type Machine struct {
	System    string // such as "Debian GNU/Linux 12 (bookworm)"
	Arch      string // of its packages, by Go's name; what Go has none for is as `uname -m` says
	Kernel    string // the kernel's architecture where that is another: a 32-bit system on a 64-bit kernel
	Installer string // "apt-get" or "dnf"; "": neither
	Systemd   bool
	Podman    bool   // it is there, or the machine is a witness, which needs none
	Service   bool   // systemd knows one that is called rookery
	Rookery   string // its version; "": there is none
	Program   string // its path
	Peer      bool   // it belongs to a cluster
	Name      string // of that peer; "": not known
	CA        string // that peer's CA certificate, DER in base64; "": not known
	Joining   bool   // it has the mark of [JoiningSuffix]
	// PodmanLogs: podman.service writes each request to the journal, and no drop-in of ours was overridden for that.
	PodmanLogs bool
	// NoShutdownDelay: it has systemd, but neither the package's nor any other copy of [configs.Logind].
	NoShutdownDelay bool
}

// look prints what [parse] reads. It changes nothing.
const look = `[ ! -r /etc/os-release ] || . /etc/os-release
echo "system=${PRETTY_NAME:-$(uname -s)}"
echo "arch=$(uname -m)"
echo "packages=$(dpkg --print-architecture 2>/dev/null)"
echo "bits=$(getconf LONG_BIT 2>/dev/null)"
data=$(sed -n 's/ *#.*//; s/["'\'']//g; s/^data-dir: *//p' "${ROOKERY_CONFIG:-/etc/rookery/config.yaml}" 2>/dev/null)
pki=${data:-/var/lib/rookery}/pki
for i in dnf apt-get; do command -v $i >/dev/null && echo "installer=$i"; done
[ ! -d /run/systemd/system ] || echo systemd=yes
if command -v podman >/dev/null || [ -e "$pki/witness" ]; then echo podman=yes; fi
command -v rookery >/dev/null && echo "program=$(readlink -f "$(command -v rookery)")" && echo "rookery=$(rookery version | cut -d' ' -f2)"
[ ! -d /run/systemd/system ] || ! systemctl cat rookery >/dev/null 2>&1 || echo service=yes
if [ -d /run/systemd/system ] && systemctl show --property=Environment podman.service 2>/dev/null | grep -q log-level=info; then
	systemctl show --property=DropInPaths podman.service | grep -q 10-rookery.conf || echo podmanlogs=yes
fi
[ ! -d /run/systemd/system ] || [ -e /usr/lib/systemd/logind.conf.d/zz-rookery.conf ] || [ -e ` + logindDropIn + ` ] ||
	echo noshutdowndelay=yes
der() { sed -n '/^-----END/q; /^-----/!p' "$1" | tr -d '\n'; }
[ ! -e "$pki/peer.crt" ] || { echo peer=yes; echo "certificate=$(der "$pki/peer.crt")"; echo "ca=$(der "$pki/ca.crt")"; }
` + markPath + `[ ! -e "$mark" ] || echo joining=yes
true`

func parse(out string) (Machine, error) {
	found := map[string]string{}
	for line := range strings.Lines(out) {
		if key, value, ok := strings.Cut(strings.TrimSpace(line), "="); ok {
			found[key] = value
		}
	}
	if found["arch"] == "" {
		return Machine{}, fmt.Errorf("it does not answer as a Linux machine with a shell does: %q", strings.TrimSpace(out))
	}
	arch, kernel := architectures(found["arch"], found["packages"], found["bits"])
	return Machine{
		System: found["system"], Arch: arch, Kernel: kernel, Installer: found["installer"], Rookery: found["rookery"], Program: found["program"],
		Systemd: found["systemd"] != "", Service: found["service"] != "", Podman: found["podman"] != "", Peer: found["peer"] != "",
		Name: peerName(found["certificate"]), PodmanLogs: found["podmanlogs"] != "",
		CA: found["ca"], Joining: found["joining"] != "", NoShutdownDelay: found["noshutdowndelay"] != "",
	}, nil
}

// architectures are [Machine.Arch] and [Machine.Kernel], from `uname -m`, dpkg's architecture and the size of a long.
// The last two may be "". Raspberry Pi OS for 32 bits boots a 64-bit kernel on a Pi 4 and 5.
func architectures(uname, dpkg, bits string) (arch, kernel string) {
	kernel, known := map[string]string{"x86_64": "amd64", "aarch64": "arm64", "armv7l": "arm", "armv8l": "arm"}[uname]
	if !known {
		return uname, ""
	}
	if narrow := map[string]string{"amd64": "386", "arm64": "arm"}[kernel]; narrow != "" {
		if dpkg == "armhf" || dpkg == "i386" || dpkg == "" && bits == "32" {
			return narrow, kernel
		}
	}
	return kernel, ""
}

// parseCertificate reads DER in base64; nil if that is no certificate.
func parseCertificate(certificate string) *x509.Certificate {
	der, err := base64.StdEncoding.DecodeString(certificate)
	if err != nil {
		return nil
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return nil
	}
	return cert
}

// peerName reads a peer's certificate, DER in base64; "" if it is none.
func peerName(certificate string) string {
	cert := parseCertificate(certificate)
	if cert == nil {
		return ""
	}
	return strings.TrimPrefix(cert.Subject.CommonName, "system:node:")
}

// Is says why the machine is not that peer. One whose data is not where its configuration file says may be.
func (m Machine) Is(peer string) error {
	switch {
	case m.Name != "" && m.Name != peer:
		return fmt.Errorf("that machine is the peer %q", m.Name)
	case !m.Peer && m.Program == "":
		return errors.New("that machine is not a peer: it has no rookery")
	}
	return nil
}

// String says it in a line.
func (m Machine) String() string {
	s := m.System + ", " + m.Arch
	if m.Kernel != "" {
		s += " on a kernel for " + m.Kernel
	}
	if m.Rookery != "" {
		s += ", rookery " + m.Rookery
	}
	if !m.Podman {
		s += ", no Podman"
	}
	return s
}
