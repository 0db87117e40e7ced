package faults

import (
	"cmp"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
	"github.com/rundigitalplatform/rookery/test/receiver"
)

const alertSettings = `
apiVersion: v1
kind: Secret
metadata: {name: rookery-alerts, namespace: kube-system}
stringData: {url: "http://10.77.0.100:8099/hook"}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: rookery-alerts, namespace: kube-system}
data:
  alerts.yaml: |
    site: lab
    batchInterval: 5s
    receivers:
    - {name: hook, webhook: {url: {secretKey: url}}}
    - {name: office, mail: {server: "10.77.0.100:2525", tls: none, from: lab@example.com, to: [ops@example.com]}}
`

// receivers are a webhook and a mail server on the lab's client.
type receivers struct {
	hook *receiver.HTTP
	mail *receiver.SMTP
}

// A lost leader is told once, and so is its return. So is a lost quorum. The test comes first,
// because problems are raised later for some minutes after a machine has booted.
func TestAlerts(t *testing.T) {
	shared.Begin(t)
	shared.Refused(t, "h1", "rookery", "alerts", "test")
	r := setUpReceivers(t)
	t.Run("the leader is lost", func(t *testing.T) {
		labtest.Soak(t)
		leader := shared.Leader(t)
		crashHosts(t, leader)
		r.await(t, "peer/"+leader+"/away", "began")
		startHosts(t, leader)
		r.await(t, "peer/"+leader+"/away", "began", "ended")
		if len(r.mail.Lines("WARNING: "+leader+" is down."))+len(r.mail.Lines("ENDED: "+leader+" is back after")) != 2 {
			t.Errorf("the story is not told: %+v", r.mail.Mails())
		}
	})
	t.Run("the quorum is lost", func(t *testing.T) {
		crashHosts(t, "h1", "h2")
		r.await(t, "cluster/quorum", "began")
		if !testing.Short() { // the island boots cold, finds its settings, and repeats nothing
			// A crash before both deliveries are on the disk may repeat them.
			ledger := filepath.Join(shared.HostDir("h3"), "rookery", "alerts.json")
			labtest.Shows(t, shared.Lab, patience, "h3", "cat "+ledger, `"told":{"hook":2,"office":2}`)
			crashHosts(t, "h3")
			startHosts(t, "h3")
			labtest.Shows(t, shared.Lab, patience, "h3", "rookery alerts", "Sender    h3")
			shared.Sh(t, "h3", "rookery alerts test")
		}
		startHosts(t, "h1", "h2")
		r.await(t, "cluster/quorum", "began", "ended")
	})
	shared.AllReady(t, patience)
	seen := map[string]bool{}
	for _, e := range r.hook.Events() {
		if seen[e.ID] {
			t.Errorf("told twice: %+v", e)
		}
		seen[e.ID] = true
	}
	for _, m := range r.mail.Mails() {
		t.Logf("%s\n%s", m.Subject, m.Body)
	}
	t.Log(shared.Sh(t, "h2", "rookery alerts"))
	shared.Sh(t, "h1", "rookery -n kube-system delete configmap,secret rookery-alerts")
}

func setUpReceivers(t *testing.T) receivers {
	listen := func(address string) net.Listener {
		l, err := shared.ListenOn(t.Context(), "client", address)
		if err != nil {
			t.Fatal(err)
		}
		return l
	}
	r := receivers{receiver.ServeHTTP(t, listen("10.77.0.100:8099")), receiver.ServeSMTP(t, listen("10.77.0.100:2525"), receiver.SMTPOptions{})}
	shared.Apply(t, "h1", alertSettings)
	labtest.Shows(t, shared.Lab, patience, "h2", "rookery alerts test", "hook (webhook): sent", "office (mail): sent")
	if len(r.hook.Requests()) == 0 || len(r.mail.Lines("Alerts reach you")) == 0 {
		t.Fatalf("the test message has not arrived: %v, %v", r.hook.Requests(), r.mail.Mails())
	}
	return r
}

// await waits until the webhook has been told exactly these states of a problem, and each is in one mail.
func (r receivers) await(t *testing.T, problem string, states ...string) {
	t.Helper()
	eventually(t, 5*time.Minute, func() error {
		if got := r.hook.States(problem); !slices.Equal(got, states) {
			return fmt.Errorf("the webhook was told %v of %s, want %v; all events: %+v", got, problem, states, r.hook.Events())
		}
		for _, e := range r.hook.Events() {
			label, says := strings.ToUpper(e.Problem.Severity), cmp.Or(e.Problem.Story, e.Problem.What)
			if e.State == "ended" { // a peer that has restarted meanwhile knows no ending
				label, says = "ENDED", cmp.Or(e.Ending, "“"+e.Problem.What)
			}
			// The words may count seconds; their beginning stays.
			if line := label + ": " + says[:min(len(says), 11)]; e.Problem.ID == problem && len(r.mail.Lines(line)) != 1 {
				return fmt.Errorf("%d mails say %q: %+v", len(r.mail.Lines(line)), line, r.mail.Mails())
			}
		}
		return nil
	})
}

func crashHosts(t *testing.T, hosts ...string) {
	t.Helper()
	for _, h := range hosts {
		if err := shared.Crash(t.Context(), h); err != nil {
			t.Fatal(err)
		}
	}
}

func startHosts(t *testing.T, hosts ...string) {
	t.Helper()
	for _, h := range hosts {
		if err := shared.Start(t.Context(), h); err != nil {
			t.Fatal(err)
		}
	}
}
