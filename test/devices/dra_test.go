package devices

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// specs are the driver's CDI specs. Hosts share them with the machine, unless they boot a system.
const specs = "/run/cdi/test-driver.cdi.k8s.io-*"

func TestDynamicResourceAllocation(t *testing.T) {
	labtest.Soak(t)
	noDir := absent("/run/cdi")
	t.Cleanup(func() {
		left, _ := filepath.Glob(specs) // the pattern is valid
		for _, path := range left {
			os.Remove(path)
		}
		if noDir {
			os.Remove("/run/cdi")
		}
	})
	l := labtest.Start(t, "dra", lab.Options{Peers: 3, Flags: []string{"--rebalance-after", "off"}})
	for _, step := range []struct {
		name string
		run  func(site)
	}{
		{"install", site.installDriver}, {"restarts", site.restartDriver}, {"island", site.claimsOnAnIsland},
		{"failover", site.claimsFailOver}, {"taint", site.taintDevices}, {"uninstall", site.uninstallDriver},
	} {
		if !t.Run(step.name, func(t *testing.T) { step.run(site{l, t}) }) {
			t.Fatal(site{l, t}.sh("h1", "rookery get pods,resourceclaims,resourceslices,events -A; rookery status"))
		}
	}
}

func (s site) apply(file string) {
	path, err := filepath.Abs("testdata/" + file)
	s.check(err)
	s.sh("h1", "rookery apply -f "+path)
}

// claimed waits until the pod of each Deployment runs on a host, with what the driver has prepared for its claim.
func (s site) claimed(host string) {
	s.t.Helper()
	for _, app := range []string{"template", "named", "extended"} {
		pod := "$(rookery get pods -o name -l app=" + app + " --field-selector spec.nodeName=" + host + ")"
		s.until("h1", "rookery exec "+pod+" -- env | grep claim_"+app+"_")
	}
}

// until waits until a line succeeds on a host.
func (s site) until(host, line string) {
	s.t.Helper()
	labtest.Eventually(s.t, labtest.Patience, func() error {
		_, err := s.Run(s.t.Context(), host, "sh", "-ec", line)
		return err
	})
}

func (s site) installDriver() {
	s.sh("h1", "rookery image load "+filepath.Join(s.Bin, "dra-driver.tar"))
	s.apply("claims.yaml")
	s.shows("status", "device class example does not exist", "install the DRA driver")
	s.apply("driver.yaml")
	s.shows("status", "cannot allocate all claims", "rookery get resourceslices")
	s.sh("h1", "test ! -e "+s.pluginDir("h1")+"; rookery label node h2 devices=yes")
	s.claimed("h2")
	s.shows("status", "no other machine has the device of its ResourceClaim")
}

func (s site) restartDriver() {
	const ids = "rookery get pods -o jsonpath={..containerID}"
	before := s.sh("h1", ids)
	registered := "grep -c DRA.driver.has.registered " + filepath.Join(s.HostDir("h2"), "rookery.log")
	s.check(s.Kill(s.t.Context(), "h2"))
	s.check(s.Start(s.t.Context(), "h2"))
	s.until("h2", "test $("+registered+") -ge 2")
	s.sh("h2", "kill -KILL $(busybox pidof dra-driver)")
	s.until("h2", "test $("+registered+") -ge 3")
	s.claimed("h2")
	if after := s.sh("h1", ids); after != before {
		s.t.Errorf("the containers were %s, and are %s", before, after)
	}
	s.sh("h1", "rookery delete pods --all") // all three devices are unprepared, and prepared for others
	s.claimed("h2")
	// The specs do not tell: this driver forgets at its start which it has written.
	s.until("h2", "test $(grep -o '\"uid\"' "+s.pluginDir("h2")+"/claims.json | wc -l) = 3")
}

func (s site) claimsOnAnIsland() {
	for _, host := range []string{"h1", "h3", "h2"} {
		s.check(s.Crash(s.t.Context(), host))
	}
	left, err := filepath.Glob(specs)
	s.check(err)
	for _, path := range left { // as a reboot does
		s.check(os.Remove(path))
	}
	s.check(s.Start(s.t.Context(), "h2"))
	for _, app := range []string{"template", "named", "extended"} {
		s.until("h2", "rookery exec deploy/"+app+" -- env | grep claim_"+app+"_")
	}
	for _, host := range []string{"h1", "h3"} {
		s.check(s.Start(s.t.Context(), host))
	}
}

func (s site) claimsFailOver() {
	s.until("h1", "rookery label --overwrite node h3 devices=yes")
	s.shows("get resourceslices", "h3")
	s.shows("status", "Nothing is wrong")
	s.until("h1", "! rookery status | grep 'would not survive the loss'")
	s.check(s.Crash(s.t.Context(), "h2"))
	s.claimed("h3")
	s.check(s.Start(s.t.Context(), "h2"))
	s.until("h1", "test $(rookery get resourceclaims -o name | wc -l) = 3")
	s.until("h2", "grep -F '\"claims\":{}' "+s.pluginDir("h2")+"/claims.json")
}

// taintDevices wants one successor for the pod of the named claim, which must wait until that is allocated anew.
func (s site) taintDevices() {
	const evicted = "rookery get events --field-selector reason=DeviceTaintManagerEviction -o name | grep -o 'named-[^.]*' | sort -u"
	s.sh("h1", `echo '{"apiVersion": "resource.k8s.io/v1", "kind": "DeviceTaintRule", "metadata": {"name": "broken"},
		"spec": {"deviceSelector": {"pool": "h3"}, "taint": {"key": "broken", "effect": "NoExecute"}}}' | rookery apply -f -`)
	s.claimed("h2")
	if pods := strings.Fields(s.sh("h1", evicted)); len(pods) != 1 {
		s.t.Errorf("%v were evicted, want one pod", pods)
	}
	s.shows("status", "no other machine has the device of its ResourceClaim")
}

func (s site) uninstallDriver() {
	s.check(s.Crash(s.t.Context(), "h3"))
	s.until("h1", "rookery peers remove h3")
	s.until("h1", "! rookery get resourceslices | grep h3")
	s.sh("h1", "rookery -n kube-system delete daemonset driver")
	s.shows("status", "the DRA driver test-driver.cdi.k8s.io is not running")
	s.until("h1", "test -z \"$(rookery get resourceslices -o name)\"")
	s.claimed("h2")
	s.sh("h1", "rookery delete deployments --all")
	s.until("h1", "test $(rookery get pods,resourceclaims -o name | wc -l) = 1")
}
