package restarts

import (
	"strings"
	"testing"
)

// TestASettingRestartsTheDaemon: it does so by itself, and its pods run on.
func TestASettingRestartsTheDaemon(t *testing.T) {
	defer shared.Clear(t)
	shared.Create(t, `{apiVersion: v1, kind: Pod, metadata: {name: stays}, spec: {terminationGracePeriodSeconds: 1,
  containers: [{name: web, image: "localhost/hello:1", args: [serve]}]}}`)
	shared.WaitReady(t, patience, "stays")
	before := shared.Identities(t, "stays")
	if out, err := shared.Try(t, "rookery", "settings", "set", "node-ports=many"); err == nil {
		t.Errorf("a wrong value was taken: %s", out)
	}
	shared.Sh(t, "rookery settings set node-ports=31000-31000")
	port := shared.Sh(t, "rookery create service nodeport set --tcp 80 -o jsonpath={.spec.ports[0].nodePort}")
	if shared.Sh(t, "rookery delete service set"); strings.TrimSpace(port) != "31000" {
		t.Errorf("the daemon does not have the setting: the node port is %s", port)
	}
	shared.Sh(t, "rookery settings unset node-ports")
	shared.Same(t, "stays", before)
}
