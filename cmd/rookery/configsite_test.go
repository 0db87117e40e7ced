package main

import (
	"errors"
	"log/slog"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/cluster/siteconfig"
)

// peerWith is a peer with that configuration file, and a function that reads it as a start does.
func peerWith(t *testing.T, file string) (start func() *config, dir string) {
	t.Helper()
	c := configOf(t, "name: h1\n"+file)
	made, err := c.settings()
	if err == nil {
		_, err = identity.Create(c.DataDir, identity.Options{
			Name: "h1", Addresses: []netip.Addr{netip.MustParseAddr("127.0.0.1")}, Settings: made,
		})
	}
	if err != nil {
		t.Fatal(err)
	}
	return func() *config {
		t.Helper()
		c, f := settings()
		if err := c.read(f); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.site.files.close)
		return c
	}, c.DataDir
}

// siteValues reads KEY=VALUE words without judging them. Secrets are as if they were decrypted.
func siteValues(text string) siteconfig.Values {
	all := siteconfig.Values{}
	for word := range strings.FieldsSeq(text) {
		key, value, _ := strings.Cut(word, "=")
		all[key] = valueOf(key, value)
	}
	return all
}

func keepCopy(t *testing.T, dir string, before siteconfig.Copy, values string) siteconfig.Copy {
	t.Helper()
	site := siteconfig.Record{Serial: before.Site.Serial + 1, Values: siteValues(values)}
	kept := before.With(siteconfig.Sealed{Record: site})
	if err := kept.Write(dir); err != nil {
		t.Fatal(err)
	}
	return kept
}

const anIssuer = "oidc-issuer-url=https://id.example.com oidc-client-id=rookery "

func TestStoredSettingsAreTheWeakest(t *testing.T) {
	start, dir := peerWith(t, "lan-zone: own.example\noidc-scopes: [a]\n"+strings.ReplaceAll(
		strings.ReplaceAll(anIssuer, " ", "\n"), "=", ": "))
	t.Setenv("ROOKERY_EVICT_AFTER", "9s")
	keepCopy(t, dir, siteconfig.Copy{}, "lan-zone=site.example evict-after=1m upstream-dns=192.0.2.1,192.0.2.2 "+
		"compose-folders=copy oidc-client-secret-file=hunter2 oidc-signing-algs=ES256")
	c := start()
	oidc, err := c.OIDC.load()
	if err != nil || c.Names.LANZone != "own.example" || c.EvictAfter.Seconds() != 9 || len(c.Names.Upstreams) != 2 ||
		oidc.ClientSecret != "hunter2" || !slices.Equal(oidc.SigningAlgs, []string{"ES256"}) || len(c.site.unused) > 0 {
		t.Errorf("%+v, %+v, %v", c, oidc, err)
	}
	if own := c.ownValues(); own["lan-zone"].Source != "file" || own["evict-after"].Source != "environment" || len(own) != 5 {
		t.Errorf("its own are %#v", own)
	}
	if here := configured(); here.composeFolders() != "copy" {
		t.Errorf("compose gets %q", here.composeFolders())
	}
}

func TestAStoredSettingNeverStopsAStart(t *testing.T) {
	for stored, unused := range map[string]string{
		"node-ports=x":                        "node-ports",
		"of-tomorrow=1":                       "of-tomorrow",
		"audit-log=/tmp/x":                    "audit-log",
		anIssuer + "oidc-client-secret-file=": "oidc-client-id oidc-client-secret-file oidc-issuer-url",
		"backup-to=/mnt backup-key-file=":     "backup-key-file backup-to",
	} {
		start, dir := peerWith(t, "")
		keepCopy(t, dir, siteconfig.Copy{}, "lan-zone=home.arpa ingress-http=443 ingress-https=8443 "+stored)
		c := start()
		got := strings.Join(slices.Sorted(maps.Keys(c.site.unused)), " ")
		if got != unused || c.Names.LANZone != "home.arpa" || c.Ingress.HTTP != 443 || c.OIDC.IssuerURL+c.Backup.To != "" {
			t.Errorf("%s: unused are %v", stored, c.site.unused)
		}
	}
	start, dir := peerWith(t, "")
	if err := os.WriteFile(siteconfig.CopyPath(dir), []byte("{torn"), 0o600); err != nil || start().site.unread == nil {
		t.Errorf("a damaged copy is not noticed: %v", err)
	}
}

func TestStartsThatFailGoBack(t *testing.T) {
	start, dir := peerWith(t, "")
	keepCopy(t, dir, keepCopy(t, dir, siteconfig.Copy{}, "lan-zone=old.example lan-rate=5").Ready(), "lan-zone=new.example lan-rate=5")
	restarts := 0
	for c := start(); c.Names.LANZone == "new.example" && restarts < 10; c = start() {
		c.beginTrial(func() { restarts++ }, slog.New(slog.DiscardHandler))(errors.New("no such luck"))
	}
	c := start()
	if restarts != 3 || c.Names.LANZone != "old.example" || len(c.site.unused) != 1 ||
		!strings.Contains(c.site.unused["lan-zone"], "no such luck") {
		t.Errorf("after %d restarts it has %s, without %v", restarts, c.Names.LANZone, c.site.unused)
	}
}

func TestAChangeIsJudged(t *testing.T) {
	start, dir := peerWith(t, "node-ports: 31000-31100\n")
	next := nextStart{[]string{"up", "--config", "x", "--kubelet-port=8250"}, nil}
	t.Setenv("ROOKERY_KUBELET_PORT", "8250")
	next.running = start()
	for _, tt := range []struct{ was, next, want string }{
		{"", "evict-after=1m", ""},
		{"", anIssuer, ""},
		{"", "oidc-client-id=x", "without oidc-issuer-url"},
		{anIssuer, "oidc-client-id=rookery", "without oidc-issuer-url"},
		{"", anIssuer + "oidc-ca-file=text", "oidc"},
		{"", "node-ports=x", `node-ports "x" is not a range`}, // although the peer's own wins
		{"", "lan-zone=a..b", "a..b"},
		{"", "ingress-http=8250", "both have port 8250"},
		{"", "load-balancer-addresses=10.43.0.5", "cluster's own networks"},
		{"of-tomorrow=1", "of-tomorrow=1 evict-after=1m", ""},
		{"", "of-tomorrow=1", "upgrade this peer"},
	} {
		_, err := next.check(t.Context(), siteValues(tt.was), siteValues(tt.next))
		if (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: %v; want %q", tt.next, err, tt.want)
		}
	}
	for file, want := range map[string]string{"name: h1\nport: 1\n": "port was edited", "nmae: h1\n": "nmae"} {
		if err := os.WriteFile(filepath.Join(dir, "config.yaml"), []byte(file), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := next.plan(nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("a restart with %q: %v", file, err)
		}
	}
}

func TestParseSiteSetting(t *testing.T) {
	for typed, want := range map[string]string{
		"upstream-dns=192.0.2.1, 192.0.2.2": "192.0.2.1,192.0.2.2",
		"oidc-required-claim=b=2, a=1":      "a=1,b=2",
		"lan-forward=yes":                   "true",
		"lan-zone=\ufeffhome.arpa\r\n":      "home.arpa",
		"image-check-interval=48h":          "2d",
		"oidc-client-secret-file=hunter2":   "(a secret)",
		"lan-zon=x":                         `did you mean "lan-zone"`,
		"lan-zone=":                         "rookery settings unset lan-zone",
		"lan-rate=many":                     "write a whole number",
		"ingress-acme-dns-hook=/bin/sh":     "each machine's own",
		"backup-to=/mnt":                    "rookery backup schedule",
	} {
		key, text, _ := strings.Cut(typed, "=")
		v, err := parseSiteSetting(key, text)
		if err == nil && v.String() != want || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %s, %v; want %s", typed, v, err, want)
		}
	}
}

func TestAlertsFileIsKeptWithItsFiles(t *testing.T) {
	dir := t.TempDir()
	alerts, url := filepath.Join(dir, "alerts.yaml"), filepath.Join(dir, "url")
	err := errors.Join(os.WriteFile(url, []byte("https://ntfy.example.com/topic\n"), 0o600),
		os.WriteFile(alerts, []byte("receivers: [{name: phone, ntfy: {url: {file: "+url+"}}}]"), 0o600))
	own := configOf(t, "alerts-file: "+alerts).ownValues()
	if err = errors.Join(err, os.RemoveAll(dir)); err != nil {
		t.Fatal(err)
	}
	restored := configOf(t, "").resolve(own)
	defer restored.site.files.close()
	if s, err := restored.alertSettings(); err != nil || s == nil || !own["alerts-file"].Secret {
		t.Errorf("%v, %v, without %v", s, err, restored.site.unused)
	}
}
