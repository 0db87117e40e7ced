package restore

import (
	"errors"
	"net/http"
	"os"
	"runtime"
	"testing"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
	"github.com/rundigitalplatform/rookery/test/registry"
)

// A site is packed on one machine, and starts from that file on another one, whose cable is pulled.
func TestSiteFromABundle(t *testing.T) {
	labtest.Soak(t)
	c := labtest.Cluster{Lab: labtest.Start(t, "bundle", lab.Options{Peers: 2, Blank: true})}
	socket := c.HostDir("h1") + "/podman.sock"
	c.Sh(t, "h1", "podman --url unix://"+socket+" load -i "+c.Bin+"/hello.tar")
	pinned := serveBusybox(t, c.Lab)
	c.Sh(t, "h1", "rookery bundle -o "+c.HostDir("h2")+"/site.tar.zst --images localhost/hello:1,"+pinned+" -f ../../configs/samples/hello.yaml --podman-socket "+socket)
	if err := c.Cut(t.Context(), "h2"); err != nil {
		t.Fatal(err)
	}
	// What it installs stays in the host, and the machine's systemd is not asked.
	c.Must(t, "h2", "sh", "-ec", "for d in /usr/local/bin /run/systemd; do [ ! -d $d ] || mount -t tmpfs tmpfs $d; done")
	c.Must(t, "h2", "sh", "-ec", "mkdir ~/usb; cd ~/usb; tar --zstd -xf ../site.tar.zst rookery; ./rookery up --bundle ../site.tar.zst --detach")
	c.Must(t, "h2", "sh", "-ec", "[ ! /proc/$(cat ~/rookery/rookery.pid)/exe -ef ~/usb/rookery ]") // but the installed one
	labtest.Shows(t, c.Lab, labtest.Patience, "h2", c.Bin+"/hello get http://hello.hello.svc.cluster.local/", "Hello from pod")
	c.Sh(t, "h2", "rookery -n hello run pinned --restart=Never --image="+pinned+" --command -- echo by-digest")
	labtest.Shows(t, c.Lab, labtest.Patience, "h2", "rookery -n hello logs pinned", "by-digest")
}

// serveBusybox runs a registry in the client's host, and returns the name of its image by the digest of an index.
func serveBusybox(t *testing.T, l *lab.Lab) string {
	archive, err := os.Open(l.Bin + "/busybox.tar")
	if err != nil {
		t.Fatal(err)
	}
	defer archive.Close()
	reg := &registry.Registry{}
	manifest, err1 := reg.Push("team/busybox:one", archive)
	index, err2 := reg.PushIndex("team/busybox:1", map[string]string{runtime.GOARCH: manifest})
	listener, err3 := l.ListenOn(t.Context(), "client", ":5000")
	if err := errors.Join(err1, err2, err3); err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: reg}
	go server.Serve(listener)
	t.Cleanup(func() { server.Close() })
	return "10.77.0.100:5000/team/busybox@" + index
}
