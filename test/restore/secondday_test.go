package restore

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// Two peers and a witness start from a signed bundle. The next one updates all three, without SSH or systemd.
func TestABundleUpdatesEveryPeer(t *testing.T) {
	labtest.Soak(t)
	c := labtest.Cluster{Lab: labtest.Start(t, "secondday", lab.Options{Peers: 3, Blank: true})}
	hosts, dir := []string{"h1", "h2", "h3"}, c.HostDir(lab.Client)
	sh := func(host, line string) string {
		// On a busy machine a restart takes longer than the usual evict-after.
		const own = "export ROOKERY_POD_LOGS_DIR=$HOME/logs/pods ROOKERY_TPM=$HOME/tpm ROOKERY_EVICT_AFTER=5m; "
		return strings.TrimSpace(c.Must(t, host, "sh", "-ec", own+"cd "+dir+"; "+line))
	}
	version := strings.Fields(sh("h1", "rookery version"))[1]
	newer := laterProgram(t, filepath.Join(c.Bin, "rookery"), version, dir+"/newer")
	for _, host := range hosts { // each replaces a file of its own, and the machine's systemd is not asked
		sh(host, "cp "+c.Bin+"/rookery ~/rookery.program; [ ! -d /run/systemd ] || mount -t tmpfs tmpfs /run/systemd")
		if err := c.Install(host, c.HostDir(host)+"/rookery.program"); err != nil {
			t.Fatal(err)
		}
	}
	pod := "apiVersion: v1\nkind: Pod\nmetadata: {name: pinned}\nspec: {nodeSelector: {kubernetes.io/hostname: h2}, containers: " +
		"[{name: a, image: '" + serveBusybox(t, c.Lab) + "', command: [sleep, '3600']}]}\n"
	if err := errors.Join(os.Mkdir(dir+"/site", 0o755), os.WriteFile(dir+"/site/pod.yaml", []byte(pod), 0o644)); err != nil {
		t.Fatal(err)
	}
	const pack = " bundle -f site --key fleet.key --podman-socket ~/podman.sock "
	sh("h3", "rookery bundle keygen fleet; rookery"+pack+"-o 1; ./newer"+pack+"-o 2 --since 1")
	if err := c.Cut(t.Context(), lab.Client); err != nil { // it has the registry
		t.Fatal(err)
	}

	sh("h1", "rookery init --bundle 1 --detach")
	labtest.Shows(t, c.Lab, labtest.Patience, "h1", "rookery bundle keys", sh("h1", "tail -1 fleet.pub"))
	join := "rookery join 10.77.0.1 --bundle 1 --detach --token " + sh("h1", "rookery token create --quiet")
	sh("h2", join)
	sh("h3", join+" --witness")
	labtest.Shows(t, c.Lab, labtest.Patience, "h1", "rookery get pod pinned", "Running")
	sh("h1", "rookery -n kube-system wait --for=condition=Ready --timeout=4m source/site")
	running := func() (state string) {
		for _, host := range hosts {
			state += sh(host, "cat ~/rookery/rookery.pid") + " "
		}
		return state + sh("h1", "rookery get pod pinned -o jsonpath={.status.containerStatuses[0].containerID}")
	}
	before := running()

	t.Log(sh("h2", "rookery bundle apply 2 --yes"))
	if peers := sh("h1", "rookery peers"); strings.Count(peers, newer) != len(hosts) {
		t.Errorf("not all have %s:\n%s", newer, peers)
	}
	if now := running(); now != before {
		t.Errorf("the daemons and the container were %s, and are %s", before, now)
	}
	for _, host := range hosts {
		labtest.Shows(t, c.Lab, labtest.Patience, host, "rookery version", newer)
	}
	if said := c.Refused(t, "h1", "rookery", "bundle", "apply", "--yes", dir+"/1"); !strings.Contains(said, "older") {
		t.Errorf("the first bundle again: %s", said)
	}
}

// laterProgram writes a copy of rookery in which the version begins with a 9, and returns that version.
func laterProgram(t *testing.T, from, version, to string) string {
	if !strings.Contains(version, "+") {
		t.Skipf("the version of a release, %s, is not the only such text in the program", version)
	}
	newer := fmt.Sprint(9, version[1:])
	program, err := os.ReadFile(from)
	if err == nil {
		err = os.WriteFile(to, bytes.ReplaceAll(program, []byte(version), []byte(newer)), 0o755)
	}
	if err != nil {
		t.Fatal(err)
	}
	return newer
}
