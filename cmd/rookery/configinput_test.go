package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"
	"golang.org/x/text/encoding/unicode"

	"github.com/rundigitalplatform/rookery/admin/check"
)

// configOf reads a configuration file with this text, as `up` does.
func configOf(t *testing.T, text string) *config {
	t.Helper()
	dir := t.TempDir()
	t.Setenv("ROOKERY_CONFIG", filepath.Join(dir, "config.yaml"))
	t.Setenv("ROOKERY_DATA_DIR", dir)
	if err := os.WriteFile(filepath.Join(dir, "config.yaml"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	c, f := settings()
	if err := c.read(f); err != nil {
		t.Fatalf("%q: %v", text, err)
	}
	return c
}

// asSaved is a text in the forms that editors save.
func asSaved(t *testing.T, text string) map[string]string {
	t.Helper()
	crlf := strings.ReplaceAll(text, "\n", "\r\n")
	forms := map[string]string{"BOM": "\ufeff" + text, "CRLF": crlf, "CR": strings.ReplaceAll(text, "\n", "\r")}
	for name, order := range map[string]unicode.Endianness{"UTF-16LE": unicode.LittleEndian, "UTF-16BE": unicode.BigEndian} {
		var err error
		if forms[name], err = unicode.UTF16(order, unicode.UseBOM).NewEncoder().String(crlf); err != nil {
			t.Fatal(err)
		}
	}
	return forms
}

func TestFilesAsEditorsSaveThem(t *testing.T) {
	secret := filepath.Join(t.TempDir(), "secret")
	file := "# mine\n---\nname: attic\noidc-issuer-url: https://id.example.com\noidc-client-id: 287654321098765432\n" +
		"oidc-client-secret-file: " + secret + "\ncontainer-pids-limit: 1000000\n"
	for form, text := range asSaved(t, file) {
		if err := os.WriteFile(secret, []byte(asSaved(t, "sesame\n")[form]), 0o600); err != nil {
			t.Fatal(err)
		}
		c := configOf(t, text)
		issuer, err := c.OIDC.load()
		if err != nil {
			t.Fatal(err)
		}
		got := fmt.Sprintln(c.Name, issuer.ClientID, issuer.ClientSecret, c.Resources.Pids, c.unread)
		if want := "attic 287654321098765432 sesame 1000000 <nil>\n"; got != want {
			t.Errorf("%s: got %q, want %q", form, got, want)
		}
	}
	for _, token := range []string{"\ufeffrk1.a\r", "\xff\xferk1.a\r", " rk1.a"} {
		if got := withoutByteOrderMark(token); got != "rk1.a" {
			t.Errorf("%q is read as %q", token, got)
		}
	}
}

func TestEveryListTakesSpaces(t *testing.T) {
	for _, text := range []string{"a=1,b=2", "a=1, b=2", " a = 1 ,b= 2 ", "a=1\nb=2\n", "a=1,\r\n  b=2"} {
		_, f := settings()
		f.VisitAll(func(setting *pflag.Flag) {
			if kind := setting.Value.Type(); kind != "list" && kind != "map" {
				if strings.HasPrefix(setting.Value.String(), "[") {
					t.Errorf("%s is a list of the type %s, which allowSpaces does not know", setting.Name, kind)
				}
			} else if err := setting.Value.Set(text); err != nil || setting.Value.String() != "[a=1,b=2]" {
				t.Errorf("%s: %q is read as %s, %v", setting.Name, text, setting.Value, err)
			}
		})
	}
	for _, text := range []string{"192.0.2.1, 192.0.2.2", "192.0.2.1 192.0.2.2", "192.0.2.1,192.0.2.2,", "|\n 192.0.2.1\n 192.0.2.2"} {
		if got := configOf(t, "upstream-dns: "+text).Names.Upstreams; !slices.Equal(got, []string{"192.0.2.1", "192.0.2.2"}) {
			t.Errorf("%q is read as %q", text, got)
		}
	}
	c := configOf(t, "load-balancer-addresses: 192.0.2.1 - 192.0.2.9, 192.0.2.20\nlabels: {}\n"+
		"devices: {example.com/a: /dev/my disk}\noidc-issuer-url: https://id.example.com\noidc-client-id: a\n"+
		"oidc-required-claim: {team: 'Sales, North'}")
	got := fmt.Sprintf("%q %q %q", c.LoadBalancer, c.Resources.Devices, c.OIDC.RequiredClaims["team"])
	if want := `["192.0.2.1-192.0.2.9" "192.0.2.20"] ["example.com/a=/dev/my disk"] "Sales, North"`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestEveryDurationTakesDays(t *testing.T) {
	file := "eviction-soft: {memory.available: 1Gi}\neviction-soft-grace-period: {memory.available: 1d}\nimage-max-age: 2w\n"
	_, f := settings()
	f.VisitAll(func(setting *pflag.Flag) {
		if setting.Value.Type() == "duration" && setting.Name != "image-max-age" {
			file += setting.Name + ": 1d\n"
		}
	})
	if c := configOf(t, file); c.Backup.Every != 24*time.Hour || c.EvictAfter != 24*time.Hour || c.Images.MaxAge != 336*time.Hour {
		t.Errorf("got %+v", c)
	}
}

func TestMistakes(t *testing.T) {
	for file, want := range map[string]string{
		"":                                       "",
		"---\nname: a\n":                         "",
		"# mine\n---\nname: a\n---\n# no more\n": "",
		"name: a\n...\n":                         "",
		"name: a\n---\nport: 7443\n":             "after the `---` in line 2 are not read",
		"---\n# none\n---\nport: 7443\n":         "after the `---` in line 3 are not read",
		"name: a\r---\rport: 7443\r":             "after the `---` in line 2 are not read",
		"name: a\n---\nport: [\n":                "only the first YAML document",

		" name: a\n port: 7443\n":          "",
		"# mine\n name: a\n\nport: 7443\n": "is indented more than line 4",

		"backup-to: ~/backups":                      "only a shell expands",
		"backup-to: nas:/backups":                   "on another machine",
		"backup-to: s3://bucket/a":                  "",
		"audit-log: true":                           "the name of a file",
		"ingress-access-log: off":                   "the name of a file",
		"system-reserved: {cpu: 100m, memory: 1Gi}": "",
		"system-reserved: {memory: 512m}":           "thousandths of a byte",
		"eviction-hard: {memory.available: 200m}":   "thousandths of a byte",
		"ingress-max-body: 100m":                    "thousandths of a byte",

		"lan-zone: Home.Arpa.":                      "",
		"lan-zone: lan":                             "",
		"lan-zone: “home.arpa”":                     "lan-zone has curly quotes",
		"lan-zone: home.arpa,lan":                   "is not a domain name",
		"lan-zone: büro.lan":                        "is not a domain name",
		"lan-zone: -home.arpa":                      "is not a domain name",
		"dns-forward: {_a.corp: [10.0.0.1, '::1']}": "",
		"dns-forward: {corp;: 10.0.0.1}":            `dns-forward "corp;" is not a domain name`,
		"backup-to: ‘/mnt/nas’":                     "backup-to has curly quotes",
		"backup-to: /mnt/anna’s":                    "",

		"ingress-acme-email: me+acme@example.com":          "",
		"ingress-acme-email: example.com":                  "is not an email address",
		"ingress-acme-email: me@example":                   "is not an email address",
		"ingress-acme-email: Me <me@example.com>":          "is not an email address",
		"ingress-acme-email: mailto:me@example.com":        "is not an email address",
		"ingress-acme-email: a@example.com, b@example.com": "is not an email address",

		"ingress-http: 6443":                      "`port` and `ingress-http` both have port 6443",
		"wireguard-port: 7946":                    "`gossip-port` and `wireguard-port`",
		"wireguard-port: 443":                     "",
		"ingress-http: 0\nkubelet-port: 0":        "",
		"lan-dns: [10.0.0.1, 10.0.0.2]":           "",
		"lan-dns: 10.0.0.1:10250":                 "`kubelet-port` and `lan-dns`",
		"lan-zone: home.arpa\nwireguard-port: 53": "`wireguard-port` and `lan-dns`",
	} {
		found := configOf(t, file).mistakes(check.Fatal, false)
		if want == "" && len(found) > 0 || want != "" && (len(found) != 1 || !strings.Contains(found[0].Found, want)) {
			t.Errorf("%q: found %v, want %q", file, found, want)
		}
	}
}

// An update does not stop a peer over a mistake that it has been running with, nor give effect to what was not read.
func TestExistingPeerStartsWithMistakes(t *testing.T) {
	c := configOf(t, "name: one\nadvertise-address: 127.0.0.1\n---\nname: two\n")
	level := func() check.Level {
		found, _ := preflight(t.Context(), *c, nil)
		i := slices.IndexFunc(found, func(f check.Finding) bool { return f.What == whatConfiguration })
		if i < 0 {
			t.Fatalf("no mistake in %v", found)
		}
		return found[i].Level
	}
	runningIn(t, c.DataDir) // so that no port is tried
	first := level()
	foundCluster(t, c)
	again := level()
	c.checking = true
	if got := fmt.Sprint(first, " ", again, " ", level()); got != "fatal warn fatal" {
		t.Errorf("at the first start, at a later one, and for check: %s", got)
	}
}
