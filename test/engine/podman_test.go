package engine

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// service is the process of the host's Podman service, as the host sees it.
func service(t *testing.T) string {
	t.Helper()
	return strings.TrimSpace(shared.Must(t, "sh", "-c", `for p in $(pidof podman); do grep -qsz '^service$' /proc/$p/cmdline && echo $p; done; true`))
}

func killService(t *testing.T) {
	t.Helper()
	if err := shared.KillPodman(context.Background(), labtest.PeerHost); err != nil {
		t.Fatal(err)
	}
}

// startService does what the lab's first process did when the host began, with further flags.
func startService(t *testing.T, flags ...string) {
	t.Helper()
	if err := shared.StartPodman(context.Background(), labtest.PeerHost, flags...); err != nil {
		t.Fatal(err)
	}
}

// waitNode waits until the Node's condition Ready has that status, and returns it.
func waitNode(t *testing.T, want v1.ConditionStatus, within time.Duration) (c v1.NodeCondition) {
	t.Helper()
	took := eventually(t, within, func() (err error) {
		if c, err = shared.Condition(v1.NodeReady); err == nil && c.Status != want {
			err = fmt.Errorf("the Node's condition is %+v", c)
		}
		return err
	})
	t.Logf("Ready=%s after %.1fs: %s", want, took.Seconds(), c.Message)
	return c
}

// restarted waits until a container that is ended by hand was started again.
func restarted(t *testing.T, name, c string, end func(id string)) {
	t.Helper()
	before := shared.Identities(t, name)[c]
	end(strings.TrimPrefix(strings.Fields(before)[0], "podman://"))
	took := eventually(t, 2*time.Minute, func() error {
		p, err := shared.Pod(name)
		if err != nil {
			return err
		}
		if now := shared.Identities(t, name)[c]; now == before {
			return fmt.Errorf("container %s is still %s", c, now)
		}
		return labtest.Ready(p)
	})
	t.Logf("container %s of %s runs again after %.1fs", c, name, took.Seconds())
}

func podmanMust(t *testing.T, line string) {
	t.Helper()
	if _, err := shared.Podman(t, line); err != nil {
		t.Fatal(err)
	}
}

// checked has `rookery check` name this machine's Podman and what that version lacks.
func checked(t *testing.T) {
	t.Helper()
	out := shared.Must(t, "rookery", "check")
	version, err := shared.Podman(t, "version --format {{.Client.Version}}")
	if err != nil {
		t.Fatal(err)
	}
	version = strings.TrimSpace(version)
	if !strings.Contains(out, version+" with ") {
		t.Errorf("check does not name Podman %s:\n%s", version, out)
	}
	if lacks := strings.Contains(out, "before 5.2 there is no `podman system check`"); lacks != strings.HasPrefix(version, "4.") {
		t.Errorf("check says of Podman %s:\n%s", version, out)
	}
}

// A Podman service that is killed and started again: the peer says so, nothing of
// what runs is touched, and events are heard again.
func TestPodmanServiceRestarts(t *testing.T) {
	checked(t)
	shared.Create(t, fmt.Sprintf(labtest.Plain, "service"))
	shared.WaitReady(t, patience, "service")
	before := shared.Identities(t, "service")
	killService(t)
	if c := waitNode(t, v1.ConditionFalse, 20*time.Second); c.Reason != "ContainerEngineUnavailable" || !strings.Contains(c.Message, "systemctl") {
		t.Errorf("the condition does not help: %+v", c)
	}
	if out, err := shared.Try(t, "rookery", "status"); err != nil || !strings.Contains(out, "Podman on h1 does not answer") {
		t.Errorf("status does not say it: %s, %v", out, err)
	}
	shared.Create(t, fmt.Sprintf(labtest.Plain, "meanwhile"))
	time.Sleep(8 * time.Second) // longer than pods stay on a peer that is gone
	startService(t)
	waitNode(t, v1.ConditionTrue, 30*time.Second)
	shared.WaitReady(t, patience, "service", "meanwhile")
	shared.Same(t, "service", before)
	restarted(t, "service", "web", func(id string) { podmanMust(t, "kill -s KILL "+id) })
	shared.Clear(t)
}

// A container, then the whole pod, removed behind our back.
func TestRemovedBehindOurBack(t *testing.T) {
	shared.Create(t, fmt.Sprintf(labtest.Plain, "removed"))
	shared.WaitReady(t, patience, "removed")
	side := shared.Identities(t, "removed")["side"]
	restarted(t, "removed", "web", func(id string) { podmanMust(t, "rm -f -t 0 "+id) })
	if now := shared.Identities(t, "removed")["side"]; now != side {
		t.Errorf("the other container was %s, is %s", side, now)
	}
	unheard := func(id string) { // with its conmon, so that Podman never hears of it
		time.Sleep(3 * time.Second) // for a round of probes
		pids, err := shared.Podman(t, "inspect -f {{.State.ConmonPid}},{{.State.Pid}} "+id)
		if err != nil {
			t.Fatal(err)
		}
		shared.Sh(t, "kill -9 "+strings.ReplaceAll(pids, ",", " "))
	}
	restarted(t, "removed", "side", func(string) { podmanMust(t, "pod rm -f -t 0 -a") })
	shared.WaitReady(t, patience, "removed")
	running := shared.Containers(t, "removed")
	if len(running["web"]) != 1 || len(running["side"]) != 1 {
		t.Errorf("containers are %v", running)
	}
	// Last, as Podman 5.4 fails the first removal of such a pod: the peer has to get past that.
	restarted(t, "removed", "side", unheard)
	shared.Clear(t)
}

// A Podman that hangs: the peer says so, what runs is reached as before, and what was
// asked for meanwhile is done afterwards.
func TestPodmanHangs(t *testing.T) {
	labtest.Soak(t) // with -short: TestPodmanServiceRestarts
	shared.Create(t, fmt.Sprintf(labtest.Plain, "before"))
	shared.WaitReady(t, patience, "before")
	ids := shared.Identities(t, "before")
	p := service(t)
	shared.Must(t, "kill", "-STOP", p)
	defer func() {
		if _, err := shared.Try(t, "kill", "-CONT", p); err != nil {
			t.Error(err)
		}
	}()
	shared.Create(t, fmt.Sprintf(labtest.Plain, "during"))
	if c := waitNode(t, v1.ConditionFalse, patience); !strings.Contains(c.Message, "systemctl restart podman.service") {
		t.Errorf("the condition does not help: %+v", c)
	}
	if out, err := shared.Try(t, "rookery", "status"); err != nil || !strings.Contains(out, "Podman on h1 does not answer") {
		t.Errorf("status does not say it: %s, %v", out, err)
	}
	if b, err := shared.Pod("before"); err != nil || labtest.Ready(b) != nil {
		t.Errorf("the pod that runs is not Ready any more: %v", err)
	}
	shared.Must(t, "kill", "-CONT", p)
	waitNode(t, v1.ConditionTrue, patience)
	shared.WaitReady(t, 2*time.Minute, "before", "during")
	shared.Same(t, "before", ids)
	if all := shared.Containers(t, "during"); len(all["web"]) != 1 || len(all["side"]) != 1 {
		t.Errorf("containers are %v", all)
	}
	shared.Clear(t)
}

// hangs is an OCI runtime that hangs when it starts a container with HANGS in its environment,
// as one does whose storage does not answer, for as long as the file "hang" is there.
const hangs = `#!/bin/sh
for id; do :; done
case " $* " in
*" start "*)
	if grep -q '"HANGS=' %[1]s/storage/*-containers/$id/userdata/config.json; then
		touch %[1]s/hangs
		while [ -e %[1]s/hang ]; do sleep 0.1; done
	fi ;;
esac
exec %[2]s "$@"
`

const hanging = `
apiVersion: v1
kind: Pod
metadata: {name: hung}
spec:
  terminationGracePeriodSeconds: 1
  containers:
  - {name: web, image: "localhost/busybox:1", command: [sleep, "100000"], env: [{name: HANGS, value: "1"}]}
`

// answers checks that logs and exec of a pod work.
func answers(t *testing.T, name string) {
	t.Helper()
	shared.Must(t, "rookery", "logs", name, "-c", "web")
	if out := shared.Must(t, "rookery", "exec", name, "-c", "web", "--", "echo", "here"); strings.TrimSpace(out) != "here" {
		t.Errorf("exec in %s says %q", name, out)
	}
}

// A container whose OCI runtime hangs, for which Podman holds its lock and with it every
// list of all containers: its pod and the status say so, and no other pod is held up, not
// even by a daemon that starts meanwhile.
func TestOneContainerHangs(t *testing.T) {
	labtest.Soak(t) // it waits for four minutes; node's TestOneSandboxHangs has the same without a lab
	dir := shared.HostDir(labtest.PeerHost)
	if err := os.WriteFile(dir+"/hangs.sh", fmt.Appendf(nil, hangs, dir, shared.OCIRuntime()), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(dir+"/hang", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	release := func() {
		if err := os.Remove(dir + "/hang"); err != nil && !errors.Is(err, fs.ErrNotExist) {
			t.Error(err)
		}
	}
	defer release()
	killService(t)
	startService(t, "--runtime", dir+"/hangs.sh")
	defer func() {
		killService(t)
		startService(t)
	}()
	shared.Create(t, fmt.Sprintf(labtest.Plain, "beside"))
	shared.WaitReady(t, patience, "beside")
	waitNode(t, v1.ConditionTrue, patience)
	shared.Create(t, hanging)
	eventually(t, patience, func() error { _, err := os.Stat(dir + "/hangs"); return err })
	shared.Create(t, fmt.Sprintf(labtest.Plain, "during"))
	shared.WaitReady(t, patience, "during")
	restarted(t, "beside", "web", func(id string) { podmanMust(t, "kill -s KILL "+id) })
	answers(t, "beside")
	isReady, lost := true, 0
	took := eventually(t, 8*time.Minute, func() error {
		if c, err := shared.Condition(v1.NodeReady); err == nil {
			now := c.Status == v1.ConditionTrue
			if isReady && !now {
				lost++
				t.Logf("the Node is not Ready: %+v", c)
			}
			isReady = now
		}
		out, err := shared.Try(t, "rookery", "status")
		if err == nil && !strings.Contains(out, "times out for default/hung") {
			err = fmt.Errorf("status does not say it: %s", out)
		}
		return err
	})
	t.Logf("status names the pod after %.1fs", took.Seconds())
	var list *v1.EventList
	eventually(t, patience, func() (err error) { // it is sent when the status is known, and written after that
		list, err = shared.API.CoreV1().Events(v1.NamespaceDefault).List(t.Context(), metav1.ListOptions{FieldSelector: "involvedObject.name=hung,type=Warning"})
		if err == nil && len(list.Items) == 0 {
			err = errors.New("no event says that the pod hangs")
		}
		return err
	})
	for _, e := range list.Items {
		t.Logf("%s: %s", e.Reason, e.Message)
		if !strings.Contains(e.Message, "podman did not answer in time") || !strings.Contains(e.Message, "deadline exceeded") {
			t.Errorf("the event does not name the deadline: %s", e.Message)
		}
	}
	if out := shared.Must(t, "rookery", "check"); !strings.Contains(out, "`podman info` times out") {
		t.Errorf("check does not say it: %s", out)
	}
	// Podman answers, if slowly on a busy machine: once is no sign that the Node hangs with the pod.
	waitNode(t, v1.ConditionTrue, patience)
	if lost > 1 {
		t.Errorf("the Node was not Ready %d times", lost)
	}
	restarted(t, "beside", "web", func(id string) { podmanMust(t, "kill -s KILL "+id) })

	if err := errors.Join(shared.Kill(context.Background(), labtest.PeerHost), shared.Start(context.Background(), labtest.PeerHost)); err != nil {
		t.Fatal(err)
	}
	shared.Serving(t)
	shared.Create(t, fmt.Sprintf(labtest.Plain, "after"))
	shared.WaitReady(t, 3*time.Minute, "after")
	restarted(t, "beside", "web", func(id string) { podmanMust(t, "kill -s KILL "+id) })
	answers(t, "during")
	waitNode(t, v1.ConditionTrue, patience)
	release()
	shared.WaitReady(t, 8*time.Minute, "hung", "beside", "during", "after")
	if all := shared.Containers(t, "hung"); len(all["web"]) != 1 {
		t.Errorf("containers are %v", all)
	}
	shared.Clear(t)
}
