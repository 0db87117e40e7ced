// Package devices runs generic-device-plugin, and Kubernetes' sample device plugin and DRA test driver, unmodified, on
// real peers, and a signer of pod certificates. Only `make soak` runs it.
package devices

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// site has three peers. Commands go to h1, unless they name a host.
type site struct {
	*lab.Lab
	t *testing.T
}

func (s site) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s site) sh(host, line string) string {
	s.t.Helper()
	out, err := s.Run(s.t.Context(), host, "sh", "-ec", line)
	s.check(err)
	return strings.TrimSpace(out)
}

func (s site) shows(line string, want ...string) {
	s.t.Helper()
	labtest.Shows(s.t, s.Lab, labtest.Patience, "h1", "rookery "+line, want...)
}

// A stick is a link to /dev/zero in /dev/shm, which is a host's own. So a reboot unplugs it.
func (s site) plug(host string) {
	s.sh(host, "mkdir -p /dev/shm/usb; ln -s /dev/zero /dev/shm/usb/stick")
}

func (s site) sticks(host string, n int) {
	s.t.Helper()
	s.shows("get node "+host+" -o jsonpath={.status.allocatable}", fmt.Sprintf(`"devic.es/stick":"%d"`, n))
}

// reads waits until the Deployment's pod runs on a host, reads its stick, and has its volume.
func (s site) reads(host string) {
	s.t.Helper()
	s.shows("exec deploy/reader -- sh /data/report", "first on h1, now on "+host+", 4 bytes")
}

// signal goes to the generic plugin of a host, which has a PID namespace of its own.
func (s site) signal(host, signal string) { s.sh(host, "kill -"+signal+" $(busybox pidof generic)") }

// containers leaves out the reader, which is fenced if the daemon takes long to start.
func (s site) containers() string {
	return s.sh("h1", "rookery get pod sample -o jsonpath={.status.containerStatuses[*].containerID}")
}

func absent(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}

func TestDevicePlugins(t *testing.T) {
	labtest.Soak(t)
	// The sample plugin's paths are fixed, and hosts share them with the machine.
	for _, path := range []string{"/run/cdi", "/run/cdi/example.com.json", "/tmp/Dev-1", "/tmp/Dev-2"} {
		if absent(path) {
			t.Cleanup(func() { os.Remove(path) })
		}
	}
	const kubelets = "/var/lib/kubelet/device-plugins"
	noKubelet := absent(kubelets)
	l := labtest.Start(t, "devices", lab.Options{Peers: 3, VolumeDisks: true, Flags: []string{"--rebalance-after", "off"}})
	for _, step := range []struct {
		name string
		run  func(site)
	}{
		{"install", site.install}, {"restarts", site.restarts}, {"hang", site.hang}, {"island", site.island},
		{"move", site.move}, {"reset", site.reset},
	} {
		if !t.Run(step.name, func(t *testing.T) { step.run(site{l, t}) }) {
			t.Fatal(site{l, t}.sh("h1", "rookery get pods,events -A; rookery status"))
		}
	}
	if noKubelet && !absent(kubelets) {
		t.Errorf("%s was made", kubelets)
	}
}

func (s site) pluginDir(host string) string {
	return filepath.Join(s.HostDir(host), "rookery", "kubelet")
}

func (s site) install() {
	s.sh("h1", "test ! -e "+s.pluginDir("h1"))
	s.sh("h1", "rookery image load "+filepath.Join(s.Bin, "device-plugins.tar"))
	s.plug("h1")
	manifests, err := filepath.Abs("testdata/site.yaml")
	s.check(err)
	s.sh("h1", "rookery apply -f "+manifests)
	s.reads("h1")
	s.samples()
}

// samples waits until both devices of the sample plugin are in use, each by its mount and its CDI name.
func (s site) samples() {
	s.t.Helper()
	s.shows("exec sample -c sidecar -- ls /tmp", "CDI-Dev-1\nDev-1\n")
	s.shows("exec sample -c main -- ls /tmp", "CDI-Dev-2\nDev-2\n")
	s.shows("logs sample -c init", "CDI-Dev-2")
}

func (s site) restarts() {
	before := s.containers()
	s.check(s.Kill(s.t.Context(), "h1"))
	s.check(s.Start(s.t.Context(), "h1"))
	log := filepath.Join(s.HostDir("h1"), "rookery.log")
	labtest.Shows(s.t, s.Lab, labtest.Patience, "h1", "grep -c plugin.has.registered "+log, "4")
	s.shows("get node h1 -o jsonpath={.status.allocatable}", `"example.com/resource":"2"`, `"devic.es/stick":"1"`)
	s.signal("h1", "KILL")
	s.shows("-n kube-system get pods -l app=generic -o jsonpath={..restartCount}", "1")
	s.sticks("h1", 1)
	s.reads("h1")
	s.sh("h1", `rookery run -n kube-system second --image busybox:1 --override-type strategic --overrides '{"spec": {"nodeName": "h1",
		"containers": [{"name": "second", "resources": {"limits": {"devic.es/stick": 1}}}]}}' --command -- true`)
	s.shows("-n kube-system events --for pod/second", "this machine has 0 healthy and free")
	s.sh("h1", "rookery -n kube-system delete pod second")
	if after := s.containers(); after != before {
		s.t.Errorf("the containers were %s, and are %s", before, after)
	}
}

func (s site) hang() {
	s.signal("h1", "STOP")
	s.shows("status", "on h1, the device plugin for devic.es/stick does not answer")
	s.sticks("h1", 0)
	s.reads("h1")
	s.sh("h1", "rookery get pod sample -o yaml | rookery replace --force -f -")
	s.samples()
	s.signal("h1", "CONT")
	s.sticks("h1", 1)
}

func (s site) island() {
	for _, host := range []string{"h2", "h3", "h1"} {
		s.check(s.Crash(s.t.Context(), host))
	}
	s.check(s.Start(s.t.Context(), "h1"))
	s.samples()
	for _, host := range []string{"h2", "h3"} {
		s.check(s.Start(s.t.Context(), host))
	}
	s.shows("get pods -l app=reader", "WaitingForDevice")
	s.plug("h1")
	s.reads("h1")
}

func (s site) move() {
	s.sh("h1", "rm /dev/shm/usb/stick")
	s.sticks("h1", 0)
	s.shows("status", "has lost its device", "no machine that can run it has a free one")
	s.sh("h1", "! rookery status | grep 'Nothing is wrong'")
	s.plug("h2")
	s.reads("h2")
	s.plug("h3")
	s.shows("status", "Nothing is wrong")
	s.check(s.Crash(s.t.Context(), "h2"))
	s.reads("h3")
}

func (s site) reset() {
	s.sh("h3", "test -S "+s.pluginDir("h3")+"/device-plugins/kubelet.sock")
	s.check(s.Kill(s.t.Context(), "h3"))
	s.sh("h3", "umount --lazy "+s.HostDir("h3")+"/rookery/volumes/replicated") // the lab's disk
	s.sh("h3", "rookery reset --yes --grace 1s; test ! -e "+s.pluginDir("h3")+"; ! busybox pidof generic")
}
