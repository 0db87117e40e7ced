package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/admin/machines"
	"github.com/rundigitalplatform/rookery/cluster/identity"
)

func TestAMachineThatIsBeingAddedFoundsNoCluster(t *testing.T) {
	path := filepath.Join(t.TempDir(), "config.yaml")
	t.Setenv("ROOKERY_CONFIG", path)
	var c config
	if err := c.canBegin(); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path+machines.JoiningSuffix, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := c.canBegin(); err == nil || !strings.Contains(err.Error(), "run that command again") {
		t.Errorf("a start without a token: %v", err)
	}
	c.Join, c.Token = []string{"192.0.2.1"}, tokenFor(t, [identity.PinSize]byte{1})
	if err := c.canBegin(); err != nil {
		t.Errorf("a start with a token: %v", err)
	}
}
