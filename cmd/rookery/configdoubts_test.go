package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/admin/check"
	"github.com/rundigitalplatform/rookery/cluster/identity"
)

func TestDoubts(t *testing.T) {
	for file, want := range map[string]string{
		"": "",
		"backup-volumes: true\nbackup-to: " + t.TempDir(): "",
		"backup-volumes: false":                           "",
		"backup-volumes: true\nbackup-every: 6h":          "no backups are made in spite of backup-every, backup-volumes",
		"backup-to: backups":                              "depends on the directory",
		"backup-to: /no/such/dir":                         "is not a directory here",
		"backup-to: s3://bucket":                          "",
		"ingress-acme-email: me@example.com":              "ingress-acme is not set",
		"pod-cidr: 10.42.0.0/16":                          "",
		"pod-cidr: 10.77.0.0/16":                          "has no effect: the cluster was made with 10.42.0.0/16",
		"service-cidr: 10.44.0.0/16":                      "service-cidr 10.44.0.0/16 has no effect",
		"upstream-dns: 10.43.0.10":                        "the cluster's own DNS",
		"dns-forward: {corp.example: '10.43.0.10:53'}":    "the cluster's own DNS",
		"node-ports: 5000-9000":                           "includes port 6443, gossip-port 7946, wireguard-port 7820, which",
	} {
		c := configOf(t, file)
		c.checking = true
		found := c.doubts(identity.DefaultSettings())
		if want == "" && len(found) > 0 ||
			want != "" && (len(found) != 1 || found[0].Level != check.Warn || !strings.Contains(found[0].Found, want)) {
			t.Errorf("%q: found %v, want %q", file, found, want)
		}
	}
}

func TestErrorsNameTheLineAndTheSettingAsWritten(t *testing.T) {
	path := filepath.Join(t.TempDir(), "config.yaml")
	t.Setenv("ROOKERY_CONFIG", path)
	t.Setenv("ROOKERY_DATA_DIR", t.TempDir())
	t.Setenv("ROOKERY_LAN_FORWARD", "yes")
	read := func(file string, args ...string) string {
		c, f := settings()
		if err := os.WriteFile(path, []byte(file), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := f.Parse(args); err != nil {
			t.Fatal(err)
		}
		if err := c.read(f); err != nil {
			return err.Error()
		}
		return "no error"
	}
	for file, want := range map[string]string{
		"name: a":                     "no error",
		"lan-zone:home.arpa\nname: a": "line 1 has to be `lan-zone: VALUE`",
		"# mine\r\nlan-zone = home.arpa\r\nname: a": "line 2 has to be `lan-zone: VALUE`",
		"lan-zone:\u00a0home.arpa\nname: a":         "line 1 has a no-break space",
		"name: a\n\tport: 7443":                     "line 2 is indented with a tab",
		"name: a\n port: 7443":                      "line 2 is indented: write `port:`",
		"name: [":                                   "is not valid YAML: yaml: line 1",
		"log-level: loud":                           path + `: log-level "loud"`,
		"image-gc-high: 70":                         "image-gc-high 70 is below image-gc-low 80",
	} {
		if got := read(file); !strings.Contains(got, want) {
			t.Errorf("%q: %s, want %q", file, got, want)
		}
	}
	if got := read("log-level: info", "--log-level=loud"); !strings.HasPrefix(got, "--log-level") {
		t.Errorf("as a flag: %s", got)
	}
	t.Setenv("ROOKERY_LOG_LEVEL", "loud")
	if got := read("log-level: info"); !strings.HasPrefix(got, "ROOKERY_LOG_LEVEL") {
		t.Errorf("as a variable: %s", got)
	}
}
