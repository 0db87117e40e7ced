package nas

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// site has three peers, whose mount helpers are testdata/helper.sh.
type site struct {
	*lab.Lab
	t *testing.T
}

func (s site) sh(host, line string) string {
	s.t.Helper()
	out, err := s.Run(s.t.Context(), host, "sh", "-ec", line)
	if err != nil {
		s.t.Fatal(err)
	}
	return strings.TrimSpace(out)
}

func (s site) shows(line string, want ...string) {
	s.t.Helper()
	labtest.Shows(s.t, s.Lab, 3*labtest.Patience, "client", "rookery "+line, want...)
}

func (s site) nas() string { return filepath.Join(s.HostDir("h1"), "..", "nas") }

// has waits until the NAS has so many files that match.
func (s site) has(n int, pattern string) {
	s.t.Helper()
	defer labtest.NoRetry(s.t)
	labtest.Eventually(s.t, 3*labtest.Patience, func() error {
		found, err := filepath.Glob(filepath.Join(s.nas(), pattern))
		if len(found) != n {
			return fmt.Errorf("the NAS has %v, want %d of %s", found, n, pattern)
		}
		return err
	})
}

func (s site) deploy(name, class, mode, spread string) {
	s.sh("h1", fmt.Sprintf("sed 's/NAME/%s/g; s/CLASS/%s/; s/MODE/%s/; s/SPREAD/%s/' testdata/app.yaml | rookery apply -f -",
		name, class, mode, spread))
}

func TestPeers(t *testing.T) {
	labtest.Soak(t)
	l := labtest.Start(t, "nas", lab.Options{Peers: 3, Flags: []string{"--rebalance-after", "off"}})
	s := site{l, t}
	s.sh("h1", "cd "+s.HostDir("h1")+"/..; mkdir -p nas/export nas/media")
	for _, host := range l.Peers() {
		bin := filepath.Join(l.HostDir(host.Name), "bin")
		s.sh("h1", fmt.Sprintf("mkdir -p %s; cp testdata/helper.sh %[1]s/mount.nfs; cp testdata/helper.sh %[1]s/mount.cifs", bin))
	}
	s.sh("h1", "rookery apply -f testdata/classes.yaml")
	for _, step := range []struct {
		name string
		run  func(site)
	}{
		{"many", site.many}, {"password", site.password}, {"compose", site.compose}, {"backup", site.backup},
		{"hang", site.hang}, {"once", site.once}, {"delete", site.delete},
	} {
		if !t.Run(step.name, func(t *testing.T) { step.run(site{l, t}) }) {
			t.Fatal(s.sh("h1", "rookery get pods,pv,events -A -o wide; rookery status"))
		}
	}
}

func (s site) many() {
	s.deploy("web", "nfs", "ReadWriteMany", "DoNotSchedule")
	s.has(3, "export/default-web-pvc-*/on-h?")
	s.sh("h1", `rookery patch pvc web -p '{"spec":{"resources":{"requests":{"storage":"2Gi"}}}}'`)
	s.shows("get pvc web -o jsonpath={.status.capacity.storage}", "2Gi")
}

func (s site) password() {
	s.deploy("films", "smb", "ReadWriteMany", "DoNotSchedule")
	s.shows("status", "claim default/films has no volume", "check username and password in the Secret kube-system/nas")
	s.sh("h1", `rookery -n kube-system patch secret nas -p '{"stringData":{"password":"a,b \"ü\""}}'`)
	s.has(3, "media/default-films-pvc-*/on-h?")
	if kept := s.sh("h1", "find "+s.HostDir("h1")+"/rookery -xdev -name 'secret-*'"); kept != "" {
		s.t.Errorf("the Secret is kept on disk: %s", kept)
	}
	s.sh("h1", "rookery scale deployment films --replicas 0")
}

func (s site) compose() {
	s.sh("h1", "rookery compose -f testdata/compose.yaml up -d --wait")
	s.shows("-n tv exec deploy/player -- ls /media", "default-films-pvc-")
	if all := s.sh("h1", "rookery get all,configmaps,events,pv,namespaces -A -o yaml"); strings.Contains(all, "ü") {
		s.t.Error("the password is in an object that is no Secret")
	}
	s.sh("h1", "rookery compose -f testdata/compose.yaml down -v")
	s.has(3, "media/default-films-pvc-*/on-h?")
}

func (s site) backup() {
	dir := s.t.TempDir()
	s.sh("h1", "echo correct horse >"+dir+"/key")
	s.shows("backup save "+dir+" --key-file "+dir+"/key", "default/films, default/web, which are on a NAS")
}

// hang stops the FUSE servers of h2, which has a PID namespace of its own.
func (s site) hang() {
	servers := s.sh("h2", "busybox pidof bindfs")
	s.sh("h2", "kill -STOP "+servers)
	named := func() {
		s.shows("status", "on h2, the share nas.invalid:/export/default-web-pvc-", "does not answer; it is mounted by pod default/web-")
	}
	named()
	if err := s.Kill(s.t.Context(), "h2"); err != nil {
		s.t.Fatal(err)
	}
	if err := s.Start(s.t.Context(), "h2"); err != nil {
		s.t.Fatal(err)
	}
	s.sh("h1", `rookery run other --image localhost/busybox:1 --overrides '{"spec":{"nodeName":"h2"}}' --restart Never -- true`)
	s.shows("get pod other", "Completed")
	named()
	s.sh("h1", "rookery drain h2 --force --timeout 3m; rookery uncordon h2")
	s.sh("h2", "kill -CONT "+servers)
	s.has(3, "export/default-web-pvc-*/on-h?")
}

// once has the pods of a ReadWriteOnce claim on one machine, and on one other when that is cut off.
func (s site) once() {
	defer labtest.NoRetry(s.t)
	s.sh("h1", "rookery cordon h1 h2")
	s.deploy("db", "nfs", "ReadWriteOnce", "ScheduleAnyway")
	s.has(1, "export/default-db-pvc-*/on-h3")
	s.sh("h1", "rookery uncordon h1 h2; rookery scale deployment db --replicas 4; rookery rollout status deployment/db")
	s.has(1, "export/default-db-pvc-*/on-h?")
	if err := s.Cut(s.t.Context(), "h3"); err != nil {
		s.t.Fatal(err)
	}
	s.has(1, "export/default-db-pvc-*/on-h[12]")
	// Only the pod of web, which may run twice, is left there.
	if left := s.sh("h3", "busybox pidof sleep || true"); len(strings.Fields(left)) > 2 {
		labtest.Lost(s.t, "the pods still run on h3: %s", left)
	}
	if err := s.Heal(s.t.Context(), "h3"); err != nil {
		s.t.Fatal(err)
	}
	s.sh("h1", "rookery rollout status deployment/db")
	nodes := strings.Fields(s.sh("h1", "rookery get pods -l app=db -o jsonpath='{.items[*].spec.nodeName}'"))
	if len(slices.Compact(nodes)) != 1 {
		labtest.Lost(s.t, "the pods are on %v", nodes)
	}
}

func (s site) delete() {
	s.sh("h1", `rookery -n kube-system patch secret nas -p '{"stringData":{"password":"wrong"}}'`)
	s.sh("h1", "rookery delete deployment,pvc web films")
	s.has(3, "export/archived-default-web-pvc-*/on-h?")
	s.shows("status", "has failed: the leader cannot clear away its directory")
	s.sh("h1", `rookery -n kube-system patch secret nas -p '{"stringData":{"password":"a,b \"ü\""}}'`)
	s.has(3, "media/archived-default-films-pvc-*/on-h?")
	s.sh("h1", "rookery delete deployment,pvc db; rookery wait --for delete pv --all --timeout 2m")
}
