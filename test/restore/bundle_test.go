package restore

import (
	"testing"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// A site is packed on one machine, and starts from that file on another one, whose cable is pulled.
func TestSiteFromABundle(t *testing.T) {
	c := labtest.Cluster{Lab: labtest.Start(t, "bundle", lab.Options{Peers: 2, Blank: true})}
	socket := c.HostDir("h1") + "/podman.sock"
	c.Sh(t, "h1", "podman --url unix://"+socket+" load -i "+c.Bin+"/hello.tar")
	c.Sh(t, "h1", "rookery bundle -o "+c.HostDir("h2")+"/site.tar.zst --images localhost/hello:1 -f ../../configs/samples/hello.yaml --podman-socket "+socket)
	if err := c.Cut(t.Context(), "h2"); err != nil {
		t.Fatal(err)
	}
	// What it installs stays in the host, and the machine's systemd is not asked.
	c.Must(t, "h2", "sh", "-ec", "for d in /usr/local/bin /run/systemd; do [ ! -d $d ] || mount -t tmpfs tmpfs $d; done")
	c.Must(t, "h2", "sh", "-ec", "mkdir ~/usb; cd ~/usb; tar --zstd -xf ../site.tar.zst rookery; ./rookery up --bundle ../site.tar.zst --detach")
	labtest.Shows(t, c.Lab, labtest.Patience, "h2", c.Bin+"/hello get http://hello.hello.svc.cluster.local/", "Hello from pod")
}
