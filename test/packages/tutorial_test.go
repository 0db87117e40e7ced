package packages

import (
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
	"github.com/rundigitalplatform/rookery/test/manual"
)

// TestTutorial runs the tutorial that the package has installed, on machines that have nothing of the checkout.
func TestTutorial(t *testing.T) {
	labtest.Soak(t)
	all := freshMachines(t, 4)
	hosts := map[string]*machine{"h1": all[0], "h2": all[1], "h3": all[2], "client": all[3]}
	for _, m := range all[:3] {
		m.sh("apt-get install -y /root/rookery.deb")
	}
	if out, err := exec.Command("cp", "../../bin/busybox.tar", all[0].root).CombinedOutput(); err != nil { // for Docker Hub
		t.Fatalf("%v %s", err, out)
	}
	page, err := manual.Parse([]byte(all[0].sh("cat /usr/share/doc/rookery/docs/get-started.md")))
	if err != nil {
		t.Fatal(err)
	}
	here := strings.NewReplacer("h1", "m1", "h2", "m2", "h3", "m3", "10.77.", "10.78.").Replace
	variables := "export ROOKERY_EVICTION_HARD=nodefs.available=1Gi,imagefs.available=1Gi\n"
	for _, step := range page.Steps {
		t.Logf("%s# %s", step.Host, step.Text)
		switch m := hosts[step.Host]; {
		case step.File != "":
			if err := os.WriteFile(all[0].root+"/"+step.File, []byte(step.Text), 0o644); err != nil {
				t.Fatal(err)
			}
		case step.Host == manual.LabHost:
			switch verb, host, _ := strings.Cut(step.Text, " "); verb {
			case "crash":
				hosts[host].off()
			case "start":
				hosts[host].on()
				hosts[host].sh(variables + "rookery up --detach")
			default:
				t.Fatalf("this test cannot do `lab %s`", step.Text)
			}
		case step.Repeat: // without btrfs, a copy is made every five minutes
			m.shows(7*time.Minute, variables+here(step.Text), here(strings.Join(step.Expect, "")))
		default:
			m.sh(variables + "set -a; " + here(step.Text) + "\nexport -p >/variables")
			variables = m.sh("cat /variables")
		}
	}
}
