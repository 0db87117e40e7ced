package check

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestBootScript(t *testing.T) {
	for _, c := range []struct {
		file, text string
		want       Level
	}{
		{"etc/init.d/ssh", "sshd", Warn},
		{"etc/cron.d/peer", "@reboot root rookery up --detach", OK},
		{"etc/local.d/peer.start", "rookery up --detach", OK},
		{"etc/local.d/peer.stop", "rookery down", Warn},
	} {
		root := t.TempDir()
		path := filepath.Join(root, c.file)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(c.text), 0o644)); err != nil {
			t.Fatal(err)
		}
		if f := bootScript(root); f.Level != c.want || (f.Cure == "") != (c.want == OK) {
			t.Errorf("%s: %+v, want %s", c.file, f, c.want)
		}
	}
}

func TestPodmanLog(t *testing.T) {
	const own = "ExecStart={ argv[]=/usr/bin/podman $LOGGING system service }\n"
	for properties, want := range map[string]Level{
		own + "Environment=LOGGING=--log-level=info\n":                                       Warn,
		own + "Environment=LOGGING=--log-level=warn\n":                                       OK,
		"ExecStart={ argv[]=podman system service }\nEnvironment=LOGGING=--log-level=info\n": OK,
		"ExecStart={ argv[]=podman --log-level=info system service }\nEnvironment=\n":        Warn,
	} {
		if f := podmanLog(properties); f.Level != want {
			t.Errorf("%q: %+v, want %s", properties, f, want)
		}
	}
}
