// Package problems breaks one thing after another in a healthy site of real peers, and checks that each is named, told
// to real receivers once, and ends when it is mended; and that a site under ordinary work tells nothing.
package problems

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
	"github.com/rundigitalplatform/rookery/test/receiver"
)

// site is three peers that send alerts to a webhook and a mail server on the lab's client.
type site struct {
	*labtest.Cluster
	hook *receiver.HTTP
	mail *receiver.SMTP
}

const settings = `
apiVersion: v1
kind: ConfigMap
metadata: {namespace: kube-system, name: rookery-alerts}
data:
  alerts.yaml: |
    batchInterval: 1s
    damping: 0s
    receivers:
    - {name: hook, webhook: {url: "http://10.77.0.100:8080/"}}
    - {name: mail, mail: {server: "10.77.0.100:2525", tls: none, from: site@example.com, to: [ops@example.com]}}
`

// flags name an issuer of certificates that is not there.
var flags = []string{"--ingress-acme", "https://10.77.0.100:14000/dir"}

func newSite(t *testing.T, name string) *site {
	l := labtest.Start(t, name, lab.Options{Peers: 3, Flags: flags, SmallDisks: true, VolumeDisks: true})
	s := &site{Cluster: &labtest.Cluster{Lab: l}}
	hook, err := l.ListenOn(t.Context(), "client", ":8080")
	must(t, err)
	mail, err := l.ListenOn(t.Context(), "client", ":2525")
	must(t, err)
	s.hook, s.mail = receiver.ServeHTTP(t, hook), receiver.ServeSMTP(t, mail, receiver.SMTPOptions{})
	s.Apply(t, "h1", settings)
	s.healthy(t)
	return s
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

type problem struct {
	ID, What, Do, Severity string
	Since, Ended           time.Time
}

func (s *site) problems(t *testing.T, host string) ([]problem, error) {
	var status struct{ Problems []problem }
	data, err := s.On(t, host).Discovery().RESTClient().Get().AbsPath("/rookery/v1/status").DoRaw(t.Context())
	if err == nil {
		err = json.Unmarshal(data, &status)
	}
	return status.Problems, err
}

func (s *site) healthy(t *testing.T) {
	t.Helper()
	slowly(t, labtest.Patience, func() error {
		all, err := s.problems(t, "h1")
		if err == nil && len(all) > 0 {
			err = fmt.Errorf("status says %+v", all)
		}
		return err
	})
}

// slowly is labtest.Eventually for what takes minutes: each status is a look at the whole site.
func slowly(t *testing.T, within time.Duration, what func() error) {
	t.Helper()
	labtest.Eventually(t, within, func() error {
		err := what()
		if err != nil {
			time.Sleep(2 * time.Second)
		}
		return err
	})
}

// told waits until the webhook has had these events of a problem. It asks no peer: alerts come when nobody looks.
func (s *site) told(t *testing.T, within time.Duration, id string, want ...string) {
	t.Helper()
	labtest.Eventually(t, within, func() error {
		got := slices.DeleteFunc(s.hook.States(id), func(state string) bool { return state == "worsened" })
		if len(got) > len(want) {
			t.Fatalf("%s was told as %v, want %v", id, got, want)
		}
		if !slices.Equal(got, want) {
			return fmt.Errorf("%s was told as %v, want %v", id, got, want)
		}
		return nil
	})
}

// mailed waits for a mail with the words in which the webhook was told that a problem has begun.
func (s *site) mailed(t *testing.T, f fault) {
	t.Helper()
	labtest.Eventually(t, time.Minute, func() error {
		says := f.says
		if strings.HasSuffix(f.id, "/away") {
			says = f.away[0] + " is down."
		}
		if !slices.ContainsFunc(s.mail.Mails(), func(m receiver.Mail) bool { return strings.Contains(m.Body, says) }) {
			told := slices.DeleteFunc(s.hook.Events(), func(e receiver.Event) bool { return e.Problem.ID != f.id })
			return fmt.Errorf("no mail says %q of %+v", says, told)
		}
		return nil
	})
}

// named checks that the peers which are not away say the same of the faults.
func (s *site) named(t *testing.T, faults ...fault) {
	t.Helper()
	slowly(t, time.Minute, func() error {
		since := map[string]time.Time{}
		for _, peer := range s.Peers() {
			if slices.Contains(faults[0].away, peer.Name) {
				continue
			}
			all, err := s.problems(t, peer.Name)
			if err != nil {
				return err
			}
			for _, f := range faults {
				i := slices.IndexFunc(all, func(p problem) bool { return p.ID == f.id && strings.Contains(p.What, f.says) && p.Do != "" })
				if i < 0 {
					return fmt.Errorf("%s does not say %q of %s: %+v", peer.Name, f.says, f.id, all)
				}
				if other, seen := since[f.id]; seen && !other.Equal(all[i].Since) {
					return fmt.Errorf("%s began at %v, and by %s at %v", f.id, other, peer.Name, all[i].Since)
				}
				since[f.id] = all[i].Since
			}
		}
		return nil
	})
}
