package machines

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/rundigitalplatform/rookery/configs"
)

// Step is one thing to do on a machine.
type Step struct {
	Does   string // "copying …"
	Script string // for sh, as root; it ends at the first command that fails
	File   string // path of what the script reads from its standard input
	Text   string // or that itself
	Shown  bool   // all that it prints is for the user, also if it succeeds
}

// Wish is what a machine shall become.
type Wish struct {
	Name        string // of the peer; "": as the machine is called
	Config      string // text of its configuration file; "": what it has
	Join, Token string
	Cluster     Cluster // nil: it has no members
}

// inbox is where packages are put. Only root can write there.
const inbox = "/var/cache/rookery/packages"

// config is the configuration file on the machine.
const config = `config=${ROOKERY_CONFIG:-/etc/rookery/config.yaml}; umask 077; mkdir -p "$(dirname "$config")"
`

// podmanLog is where [configs.PodmanLog] is on a machine without the package.
const podmanLog = "/etc/systemd/system/podman.service.d/10-rookery.conf"

// logindDropIn is the path at which [configs.Logind] is installed if the machine has no Rookery package.
const logindDropIn = "/etc/systemd/logind.conf.d/zz-rookery.conf"

// Add returns what makes a machine a peer; nothing for a member of the wished cluster. Wherever the steps are
// interrupted, the machine founds no cluster of its own, and those of another Add complete the work.
func Add(m Machine, o Offer, w Wish) ([]Step, error) {
	if m.Peer {
		return resume(m, w)
	}
	steps, err := Install(m, o)
	if err != nil {
		return nil, err
	}
	if w.Config != "" {
		steps = append(steps, Step{Does: "writing the configuration", Script: config + `file=$(readlink -f "$config"); ` + receive("600", ""), Text: w.Config})
	}
	if w.Name != "" {
		steps = append(steps, Step{Does: "naming it " + w.Name, Text: w.Name + "\n", Script: config + `read -r name; touch "$config"; sed -i '/^name:/d' "$config"; printf '\nname: %s\n' "$name" >>"$config"`})
	}
	steps = append(steps, checkStep(w), joinStep(m, w))
	steps[0].Script = setMark + steps[0].Script
	return steps, nil
}

// Upgrade returns what gives a peer the offered rookery. Its pods run on. Wherever the steps are interrupted, the
// machine has a whole program and a peer that runs.
func Upgrade(m Machine, o Offer) ([]Step, error) {
	steps, err := Install(m, o)
	if err != nil {
		return nil, err
	}
	restart := "rookery down; rookery up --detach"
	if m.Systemd { // a peer that was started by hand would keep the service from starting
		restart = "systemctl is-active -q rookery || rookery down; systemctl restart rookery"
	}
	return append(steps, Step{Does: "restarting the peer", Script: toTheEnd(restart)}), nil
}

// Install returns what brings the offered rookery, and what it needs, to a machine.
func Install(m Machine, o Offer) ([]Step, error) {
	if m.Rookery == o.Version && m.Podman {
		return services(m), nil
	}
	if packages := o.packages(m); len(packages) > 0 {
		steps := []Step{{Does: "making room", Script: "umask 022; rm -rf " + inbox + "; mkdir -p " + inbox}}
		for _, path := range packages {
			name := filepath.Base(path)
			steps = append(steps, Step{Does: "copying " + name, File: path, Script: "file=" + quote(inbox+"/"+name) + "; " + receive("644", "")})
		}
		return append(steps, Step{Does: "installing it, and what it needs", Script: toTheEnd(install(m.Installer, inbox+"/*") + "; rm -r " + inbox)}), nil
	}
	if m.Arch != o.Arch && m.Kernel != o.Arch { // the program is static: it needs only the kernel
		return nil, fmt.Errorf("it is %s, and this program is for %s: give the directory with a package for it, --packages DIRECTORY (`make packages ARCHS=%s` makes one)", m.Arch, o.Arch, m.Arch)
	}
	var steps []Step
	if !m.Podman {
		needs := map[string]string{
			"apt-get": "podman runc conmon catatonit nftables btrfs-progs iproute2", "dnf": "podman conmon nftables iproute",
		}[m.Installer]
		if needs == "" {
			return nil, errors.New("it has no Podman, and neither apt-get nor dnf to install it: install Podman 4.3 or newer there, then try again")
		}
		steps = append(steps, Step{Does: "installing Podman", Script: toTheEnd(install(m.Installer, needs))})
	}
	steps = append(steps, Step{Does: "copying the program", File: o.Program,
		Script: "umask 022; file=" + quote(cmp.Or(m.Program, defaultProgram)) + "; " + receive("755", starts)})
	return append(steps, services(m)...), nil
}

// defaultProgram is where a machine without one gets the program, and where [configs.Unit] looks for it.
const defaultProgram = "/usr/local/bin/rookery"

// services returns what systemd lacks on a machine that has the program without the package.
func services(m Machine) (steps []Step) {
	if m.Systemd && !m.Service {
		steps = append(steps, Step{Does: "setting up the service", Text: strings.ReplaceAll(configs.Unit, defaultProgram, cmp.Or(m.Program, defaultProgram)),
			Script: "umask 022; systemctl enable -q --now podman.socket; file=/etc/systemd/system/rookery.service; " + receive("644", "") + "systemctl daemon-reload"})
	}
	if m.Systemd && (m.PodmanLogs || !m.Podman) {
		steps = append(steps, Step{Does: "turning off Podman's log of requests", Text: configs.PodmanLog,
			Script: "umask 022; file=" + podmanLog + "; " + receive("644", "") + "systemctl daemon-reload; systemctl try-restart podman.service"})
	}
	if m.NoShutdownDelay {
		steps = append(steps, Step{Does: "making a shutdown wait for pods", Text: configs.Logind,
			Script: "umask 022; file=" + logindDropIn + "; " + receive("644", "") +
				"if systemctl is-active -q systemd-logind; then systemctl kill -s HUP systemd-logind; fi"})
	}
	return steps
}
