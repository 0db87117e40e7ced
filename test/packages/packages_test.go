// Package packages installs, updates and removes the packages on fresh machines with systemd, as the README says.
package packages

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

const wellWithin = 90 * time.Second

// traces lists what a peer has on its machine while it runs.
const traces = "podman ps --all --quiet; nft list tables; ip -br link | grep -v '^lo \\|^eth0@' || true; pgrep -a rookery || true; " +
	"find /usr/lib/systemd -name zz-rookery.conf"

// freshMachines starts so many, on one network.
func freshMachines(t *testing.T, count int) (all []*machine) {
	t.Helper()
	fresh, err := filepath.Abs("../../bin/debian")
	if err != nil {
		t.Fatal(err)
	}
	key := filepath.Join(t.TempDir(), "key")
	if out, err := exec.Command("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key).CombinedOutput(); err != nil {
		t.Fatalf("%v %s", err, out)
	}
	network(t, count)
	for n := range count {
		all = append(all, newMachine(t, n+1, fresh, key))
	}
	return all
}

func TestFromNothing(t *testing.T) {
	labtest.Soak(t)
	all := freshMachines(t, 3)
	one, three := all[0], all[2]

	began := time.Now()
	one.sh("apt-get install -y /root/rookery.deb")
	t.Logf("installed after %s", time.Since(began).Round(time.Second))
	one.sh("systemctl enable --now rookery")
	one.sh("ssh-keyscan 10.78.0.2 10.78.0.3 >/root/.ssh/known_hosts 2>/dev/null")
	one.sh("rookery peers add --identity /root/.ssh/id_ed25519 root@10.78.0.2 root@10.78.0.3")
	t.Logf("three peers after %s", time.Since(began).Round(time.Second))
	one.sh("rookery image load /usr/share/doc/rookery/hello.tar.gz; rookery apply -f /usr/share/doc/rookery/hello.yaml")
	one.sh("rookery -n hello rollout status deployment/hello --timeout=120s")
	if answer := three.sh("rookery -n hello exec deployment/hello -c hello -- /hello get http://hello.hello.svc.cluster.local"); !strings.HasPrefix(answer, "Hello from pod") {
		t.Errorf("the Service answered %q", answer)
	}
	t.Logf("an application answers by its Service's name after %s", time.Since(began).Round(time.Second))

	for _, m := range []*machine{one, three} { // by the package, and by `peers add`
		m.shows(wellWithin, "rookery check", "does not log each request")
		m.shows(wellWithin, "systemd-analyze cat-config systemd/logind.conf", "InhibitDelayMaxSec=180")
	}

	const running = "podman ps --quiet | sort"
	before := one.sh(running)
	one.sh("dpkg -i /root/rookery.deb")
	one.shows(wellWithin, "rookery status", "Nothing is wrong.")
	if after := one.sh(running); after != before {
		t.Errorf("an update has replaced containers:\n%s\nwere\n%s", after, before)
	}

	three.off()
	one.shows(wellWithin, "rookery status", "peer m3 (10.78.0.3) does not answer")
	one.sh("systemctl restart rookery") // which has not met it any more
	one.shows(wellWithin, "rookery status", "peer m3 (10.78.0.3) does not answer")
	three.on()
	one.shows(wellWithin, "rookery status", "Nothing is wrong.")

	// systemd closes Podman's socket for good when Podman cannot be started for a while.
	one.sh("mv /usr/bin/podman /usr/bin/away; systemctl stop podman.service")
	one.shows(wellWithin, "! systemctl is-failed podman.socket || echo closed", "closed")
	one.sh("mv /usr/bin/away /usr/bin/podman")
	one.shows(3*time.Minute, "rookery status", "Nothing is wrong.")

	one.sh("apt-get remove -y rookery")
	if left := one.sh(traces); left != "" {
		t.Errorf("a removed package leaves behind:\n%s", left)
	}
	one.sh("dpkg -i /root/rookery.deb; systemctl enable --now rookery")
	one.shows(wellWithin, "rookery status", "Nothing is wrong.")
	one.shows(wellWithin, "rookery -n hello get deployment hello", "3/3")
	one.sh("rookery drain m1 --ignore-daemonsets --delete-emptydir-data; systemctl stop rookery; rookery reset --yes; apt-get purge -y rookery")
	if left := one.sh("ls -d /var/lib/rookery /etc/rookery /run/rookery* 2>/dev/null || true"); left != "" {
		t.Errorf("a machine that was reset keeps:\n%s", left)
	}
}

// The machine is a Debian with rpm: the package's files and scripts are tried, not the names of what it depends on.
func TestRPM(t *testing.T) {
	labtest.Soak(t)
	m := freshMachines(t, 1)[0]
	m.sh("apt-get install -y --no-install-recommends podman catatonit nftables")
	m.sh("rpm --install --nodeps /root/rookery.rpm; rpm --verify --nodeps rookery; systemctl enable --now rookery")
	m.sh("rookery image load /usr/share/doc/rookery/hello.tar.gz; rookery apply -f /usr/share/doc/rookery/hello.yaml")
	m.sh("rookery -n hello rollout status deployment/hello --timeout=120s")

	const daemon, kept = "systemctl show --value -p MainPID rookery", "podman ps --quiet | sort; tail -1 /etc/rookery/config.yaml"
	m.sh("echo '# mine' >>/etc/rookery/config.yaml")
	first, before := m.sh(daemon), m.sh(kept)
	m.sh("rpm --reinstall --nodeps /root/rookery.rpm")
	m.shows(wellWithin, "curl -sS --max-time 2 http://10.78.0.1:30080", "Hello from pod")
	if m.sh("systemctl is-active --quiet rookery; "+daemon) == first {
		t.Error("an update has not restarted the daemon")
	}
	if after := m.sh(kept); after != before {
		t.Errorf("an update has replaced containers or the configuration:\n%s\nwere\n%s", after, before)
	}

	m.sh("rpm --erase rookery; test ! -e /usr/bin/rookery")
	if left := m.sh(traces); left != "" {
		t.Errorf("a removed package leaves behind:\n%s", left)
	}
}
