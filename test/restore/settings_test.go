package restore

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// TestSettingsOutliveTheirMachines: a site's settings reach a peer that was away, an island after a cold boot, and new
// machines whose files have none.
func TestSettingsOutliveTheirMachines(t *testing.T) {
	labtest.Soak(t)
	saved, key := t.TempDir(), filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(key, []byte("correct horse\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if !t.Run("the site is set up", func(t *testing.T) {
		l := labtest.Start(t, "set", lab.Options{Peers: 3})
		t.Log(labtest.Run(t, l, "h1", "rookery settings set lan-zone=first.example oidc-issuer-url=https://10.77.0.100 "+
			"oidc-client-id=rookery oidc-client-secret-file="+key))
		answers(t, l, "first.example", "h1", "h2", "h3")
		if err := l.Crash(t.Context(), "h3"); err != nil {
			t.Fatal(err)
		}
		labtest.Shows(t, l, patience, "h1", "rookery settings set lan-zone=home.arpa", "h3 is away")
		if err := l.Start(t.Context(), "h3"); err != nil {
			t.Fatal(err)
		}
		answers(t, l, "home.arpa", "h3")
		labtest.Shows(t, l, patience, "h1", "rookery settings set lan-zone=home.arpa", "All peers have the settings")
		t.Log(labtest.Run(t, l, "h2", "rookery settings"))
		labtest.Run(t, l, "h2", "rookery backup save "+saved+" --key-file "+key)
		ctx := t.Context()
		if err := errors.Join(l.Crash(ctx, "h1"), l.Crash(ctx, "h2"), l.Crash(ctx, "h3"), l.Start(ctx, "h3")); err != nil {
			t.Fatal(err)
		}
		answers(t, l, "home.arpa", "h3")
	}) {
		return
	}
	files, err := filepath.Glob(filepath.Join(saved, "rookery-*"))
	if err != nil || len(files) != 1 {
		t.Fatalf("there is %q, %v", files, err)
	}
	l := labtest.Start(t, "unset", lab.Options{Peers: 2, Blank: true})
	for _, host := range l.Peers() {
		path := filepath.Join(l.HostDir(host.Name), "rookery.yaml")
		text, err := os.ReadFile(path)
		without := strings.Replace(string(text), "load-balancer-addresses", "#", 1)
		if err = errors.Join(err, os.WriteFile(path, []byte(without), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	t.Log(labtest.Run(t, l, "h1", "rookery backup restore "+files[0]+" --key-file "+key))
	if err := l.Form(t.Context(), nil, func(s string) { t.Log("lab:", s) }, false); err != nil {
		t.Fatal(err)
	}
	answers(t, l, "home.arpa", "h1", "h2")
	labtest.Run(t, l, "h1", "rookery create service loadbalancer lan --tcp 80")
	labtest.Shows(t, l, patience, "h1", "rookery get service lan", "10.77.0.200")
	if out := labtest.Run(t, l, "h1", "rookery settings"); !strings.Contains(out, "(a secret)") || strings.Contains(out, "without") {
		t.Errorf("the secret is not back: %s", out)
	}
	for _, host := range l.Peers() {
		log, err := os.ReadFile(filepath.Join(l.HostDir(host.Name), "rookery.log"))
		if err != nil || strings.Contains(string(log), "restarting for the site's settings") {
			t.Errorf("%s did not have the settings at its first start: %v", host.Name, err)
		}
	}
}

// answers waits until the peers answer the LAN for their names in a zone.
func answers(t *testing.T, l *lab.Lab, zone string, peers ...string) {
	t.Helper()
	for _, name := range peers {
		host, err := l.Host(name)
		if err != nil {
			t.Fatal(err)
		}
		labtest.Shows(t, l, patience, lab.Client, "dig +short @"+host.IP+" "+name+"."+zone, host.IP+"\n")
	}
}
