package machines

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestAdd(t *testing.T) {
	program := Offer{Version: "0.2.0", Arch: "amd64", Program: "/usr/bin/rookery"}
	packages := program
	packages.Packages = []string{"p/rookery_0.2.0_arm64.deb", "p/podman_4.3.1_arm64.deb", "p/catatonit_1_all.deb", "p/rookery_0.2.0_amd64.deb", "p/rookery-0.2.0-1.aarch64.rpm"}
	for _, c := range []struct {
		name    string
		machine Machine
		offer   Offer
		wish    Wish
		does    []string
		fails   string
	}{
		{"nothing is there", Machine{Arch: "amd64", Installer: "apt-get", Systemd: true}, program, Wish{},
			[]string{"installing Podman", "copying the program", "setting up the service", "turning off Podman's log of requests", "checking what it lacks", "joining the cluster"}, ""},
		{"all is there", Machine{Arch: "amd64", Podman: true, Rookery: "0.2.0"}, program, Wish{}, []string{"checking what it lacks", "joining the cluster"}, ""},
		{"an older version", Machine{Arch: "amd64", Podman: true, Rookery: "0.1.0"}, program, Wish{Name: "kitchen", Config: "log-level: debug\n"},
			[]string{"copying the program", "writing the configuration", "naming it kitchen", "checking what it lacks", "joining the cluster"}, ""},
		{"packages of its architecture", Machine{Arch: "arm64", Installer: "apt-get"}, packages, Wish{},
			[]string{"making room", "copying rookery_0.2.0_arm64.deb", "copying podman_4.3.1_arm64.deb", "copying catatonit_1_all.deb", "installing it, and what it needs", "checking what it lacks", "joining the cluster"}, ""},
		{"of its system", Machine{Arch: "arm64", Installer: "dnf"}, packages, Wish{},
			[]string{"making room", "copying rookery-0.2.0-1.aarch64.rpm", "installing it, and what it needs", "checking what it lacks", "joining the cluster"}, ""},
		{"an attempt that was interrupted", Machine{Arch: "amd64", Podman: true, Rookery: "0.2.0", Systemd: true, PodmanLogs: true}, program, Wish{},
			[]string{"setting up the service", "turning off Podman's log of requests", "checking what it lacks", "joining the cluster"}, ""},
		{"logind does not wait", Machine{Podman: true, Rookery: "0.2.0", Systemd: true, Service: true, NoShutdownDelay: true}, program, Wish{},
			[]string{"making a shutdown wait for pods", "checking what it lacks", "joining the cluster"}, ""},
		{"32 bits on a 64-bit kernel", Machine{Arch: "arm", Kernel: "arm64", Installer: "apt-get"}, Offer{Version: "1", Packages: []string{"rookery_1_arm64.deb", "rookery_1_armhf.deb"}}, Wish{},
			[]string{"making room", "copying rookery_1_armhf.deb", "installing it, and what it needs", "checking what it lacks", "joining the cluster"}, ""},
		{"the program for its kernel", Machine{Arch: "arm", Kernel: "arm64", Podman: true}, Offer{Version: "1", Arch: "arm64"}, Wish{},
			[]string{"copying the program", "checking what it lacks", "joining the cluster"}, ""},
		{"another architecture", Machine{Arch: "arm64", Installer: "apt-get"}, program, Wish{}, nil, "--packages DIRECTORY"},
		{"no package for it", Machine{Arch: "arm", Installer: "apt-get"}, packages, Wish{}, nil, "make packages ARCHS=arm"},
		{"no Podman, and no way to get it", Machine{Arch: "amd64"}, program, Wish{}, nil, "install Podman"},
		{"a peer", Machine{Arch: "amd64", Peer: true}, program, Wish{}, nil, "it is a peer already"},
	} {
		t.Run(c.name, func(t *testing.T) {
			steps, err := Add(c.machine, c.offer, c.wish)
			if (err != nil) != (c.fails != "") || err != nil && !strings.Contains(err.Error(), c.fails) {
				t.Fatalf("error %v, want %q", err, c.fails)
			}
			var does []string
			for _, s := range steps {
				does = append(does, s.Does)
			}
			if !slices.Equal(does, c.does) {
				t.Errorf("it does\n%q, want\n%q", does, c.does)
			}
		})
	}
}

// A program that a package has brought stays where its service looks for it.
func TestUpgrade(t *testing.T) {
	steps, err := Upgrade(Machine{Arch: "amd64", Podman: true, Systemd: true, Service: true, Rookery: "0.1.0", Program: "/usr/bin/rookery"}, Offer{Version: "0.2.0", Arch: "amd64"})
	if err != nil || len(steps) != 2 || !strings.Contains(steps[0].Script, "file='/usr/bin/rookery';") || !strings.Contains(steps[1].Script, "systemctl restart rookery") {
		t.Errorf("%+v %v", steps, err)
	}
}

// The token is nowhere where other users of the machine see it.
func TestTokenIsNoArgument(t *testing.T) {
	for _, systemd := range []bool{true, false} {
		steps, err := Add(Machine{Arch: "amd64", Podman: true, Rookery: "1", Systemd: systemd}, Offer{Version: "1"}, Wish{Join: "10.0.0.1", Token: "rk1.secret"})
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range steps {
			if strings.Contains(s.Script, "rk1") {
				t.Errorf("%s has it in its script", s.Does)
			}
		}
	}
}

func TestParse(t *testing.T) {
	got, err := parse("system=Debian GNU/Linux 12 (bookworm)\narch=aarch64\ninstaller=apt-get\nsystemd=yes\nrookery=0.2.0\n")
	if want := (Machine{System: "Debian GNU/Linux 12 (bookworm)", Arch: "arm64", Installer: "apt-get", Systemd: true, Rookery: "0.2.0"}); err != nil || got != want {
		t.Errorf("%+v %v, want %+v", got, err, want)
	}
	if _, err := parse("This account is currently not available.\n"); err == nil {
		t.Error("no shell, and no error")
	}
}

func TestArchitectures(t *testing.T) {
	for found, want := range map[string]string{
		"arch=aarch64\npackages=armhf\nbits=32": "arm arm64", "arch=aarch64\npackages=\nbits=32": "arm arm64",
		"arch=aarch64\npackages=arm64\nbits=64": "arm64 ", "arch=armv7l\npackages=armhf\nbits=32": "arm ",
		"arch=armv6l\npackages=armhf\nbits=32": "armv6l ", "arch=x86_64\npackages=i386\nbits=32": "386 amd64", "arch=x86_64": "amd64 ",
	} {
		if m, err := parse(found); err != nil || m.Arch+" "+m.Kernel != want {
			t.Errorf("%q: %+v %v, want %q", found, m, err, want)
		}
	}
}

func TestPackagesTakesTheNewest(t *testing.T) {
	dir := t.TempDir()
	if _, err := Packages(dir); err == nil {
		t.Error("an empty directory, and no error")
	}
	for i, name := range []string{"rookery_0.2.0_amd64.deb", "rookery_0.1.0_amd64.deb", "rookery_0.1.0_arm64.deb", "podman_4_amd64.deb", "README"} {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, nil, 0o644); err != nil {
			t.Fatal(err)
		}
		at := time.Now().Add(-time.Duration(i) * time.Hour)
		if err := os.Chtimes(path, at, at); err != nil {
			t.Fatal(err)
		}
	}
	got, err := Packages(dir)
	for i := range got {
		got[i] = filepath.Base(got[i])
	}
	slices.Sort(got)
	if want := []string{"podman_4_amd64.deb", "rookery_0.1.0_arm64.deb", "rookery_0.2.0_amd64.deb"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("%q %v, want %q", got, err, want)
	}
}
