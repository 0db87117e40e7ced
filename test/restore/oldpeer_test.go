package restore

import (
	"testing"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// A machine that was thought lost comes back after its cluster was restored without it.
func TestOldPeerAfterARestore(t *testing.T) {
	labtest.Soak(t)
	c := labtest.Cluster{Lab: labtest.Start(t, "oldpeer", lab.Options{Peers: 2})}
	onH1 := func(script string) { c.Must(t, "h1", "sh", "-ec", "cd; "+script) }
	onH1("mkdir usb; echo correct horse >key; rookery backup save usb --key-file key")
	if err := c.Crash(t.Context(), "h2"); err != nil {
		t.Fatal(err)
	}
	onH1("rookery down; rookery reset --yes; rookery backup restore usb/* --key-file key; rookery up --detach")
	labtest.Shows(t, c.Lab, patience, "h1", "rookery status", "Nothing is wrong")
	if err := c.Start(t.Context(), "h2"); err != nil {
		t.Fatal(err)
	}
	labtest.Shows(t, c.Lab, patience, "h1", "rookery status", "the machine 10.77.0.2 still runs as the peer h2")
}
