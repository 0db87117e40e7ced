package podman

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/containers/podman/v4/pkg/specgen"
	spec "github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/runtime"
)

func TestSwitchUser(t *testing.T) {
	of := accounts{passwd: []byte("root:x:0:0::/root:\nwww:x:33:33::/var/www:\ntoor:x:0:0::/:\nhuge:x:4294967296:0::/:\n")}
	for home, want := range map[string]string{"HOME=/root": "HOME=/var/www", "HOME=/config": "HOME=/config", "A=b": "HOME=/var/www"} {
		p, err := of.switchUser(spec.Process{Env: []string{home}}, runtime.ExecUser{Name: "www"})
		if err != nil || p.Env[len(p.Env)-1] != want {
			t.Errorf("with %s: %+v, %v; want %s", home, p, err, want)
		}
	}
	if _, err := of.switchUser(spec.Process{}, runtime.ExecUser{Name: "toor", NonRoot: true}); !errors.Is(err, runtime.ErrRoot) {
		t.Errorf("root by another name: %v", err)
	}
	if p, err := of.switchUser(spec.Process{}, runtime.ExecUser{Name: "huge", NonRoot: true}); err == nil {
		t.Errorf("an ID that does not fit became %d", p.User.UID)
	}
}

func TestReadInRoot(t *testing.T) {
	root := t.TempDir()
	at := func(name string) string { return filepath.Join(root, name) }
	if err := errors.Join(os.WriteFile(at("real"), []byte("text"), 0o644), os.Symlink("/real", at("link")),
		unix.Mkfifo(at("pipe"), 0o644)); err != nil {
		t.Fatal(err)
	}
	if text, err := readInRoot(root, "/link"); err != nil || string(text) != "text" {
		t.Errorf("an absolute link: %q, %v", text, err)
	}
	if _, err := readInRoot(root, "/pipe"); err == nil {
		t.Error("a pipe was read")
	}
}

func TestMoreLimits(t *testing.T) {
	c := runtime.ContainerSpec{Resources: runtime.Resources{MemoryLimit: 100}}
	c.CPUSet = "0"
	for swap, want := range map[int64]int64{0: 100, 50: 150, -1: -1} {
		var g specgen.SpecGenerator
		c.Swap = swap
		resources(&g, c, machine{})
		if res := g.ResourceLimits; *res.Memory.Swap != want || *res.Memory.Limit != 100 || res.CPU.Cpus != "0" {
			t.Errorf("swap %d: memory %d, with swap %d, CPUs %q", swap, *res.Memory.Limit, *res.Memory.Swap, res.CPU.Cpus)
		}
	}
	for _, tt := range []struct{ peer, own, want int64 }{{0, 0, -1}, {0, 5, 5}, {9, 5, 5}, {9, 50, 9}} {
		var g specgen.SpecGenerator
		r := &Runtime{pids: tt.peer, cgroups: func() (*cgroups, error) { return &cgroups{}, nil }}
		if r.limitPids(&g, tt.own); g.ResourceLimits.Pids.Limit != tt.want {
			t.Errorf("%+v: the limit is %d", tt, g.ResourceLimits.Pids.Limit)
		}
	}
}

func TestTmpfsStartsEmpty(t *testing.T) {
	if options := tmpfs(runtime.Tmpfs{Target: "/etc"}).Options; !slices.Contains(options, "notmpcopyup") {
		t.Errorf("the options are %q", options)
	}
}
