package main

import (
	"log/slog"
	"net/netip"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/rundigitalplatform/rookery/cluster/identity"
)

// A peer keeps its name whatever the hostname is. Another name that is set is a mistake.
func TestPeerKeepsItsName(t *testing.T) {
	dir := t.TempDir()
	made := identity.Options{Name: "as-it-was", Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.1")}, Settings: identity.DefaultSettings()}
	if _, err := identity.Create(dir, made); err != nil {
		t.Fatal(err)
	}
	for setting, wrong := range map[string]string{"": "", "ROOKERY_NAME=as-it-was": "", "ROOKERY_NAME=other": "remove the setting `name`"} {
		var cfg config
		flags := pflag.NewFlagSet("", pflag.ContinueOnError)
		cfg.flags(flags)
		if err := load(flags, dir+"/none.yaml", false, []string{"ROOKERY_DATA_DIR=" + dir, setting}); err != nil {
			t.Fatal(err)
		}
		cfg.keepName(flags)
		_, _, err := become(t.Context(), cfg, netip.Addr{}, slog.New(slog.DiscardHandler))
		if wrong == "" && err != nil || wrong != "" && (err == nil || !strings.Contains(err.Error(), wrong)) {
			t.Errorf("%q: %v, want %q", setting, err, wrong)
		}
	}
}
