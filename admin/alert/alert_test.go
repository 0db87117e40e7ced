package alert

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/admin/alert/notify"
	"github.com/rundigitalplatform/rookery/admin/alert/plan"
	"github.com/rundigitalplatform/rookery/test/receiver"
)

type direct struct{ *Alerter }

func (d direct) ExchangeAlerts(_ context.Context, n plan.Note) (plan.Note, error) {
	return d.Exchange(n), nil
}

func (d direct) RelayAlert(ctx context.Context, r Relay) (*notify.Failure, error) {
	return d.Relay(ctx, r), nil
}

// island is a peer without a quorum, which is the problem that is told soonest after a start.
func island(dir, name string, others map[string]*Alerter) *Alerter {
	return New(Config{
		Self: name, File: filepath.Join(dir, name), Log: slog.New(slog.DiscardHandler),
		Site: func() string { return "site" },
		Problems: func() ([]plan.Problem, bool) {
			return []plan.Problem{{ID: plan.QuorumID, Severity: plan.Critical}}, true
		},
		Leader: func() bool { return false }, QuorumElsewhere: func(context.Context) bool { return false },
		Remote: func(peer string) (Remote, error) { return direct{others[peer]}, nil },
		Peers: func() (names []string) {
			for other := range others {
				if other != name {
					names = append(names, other)
				}
			}
			return names
		},
	})
}

func objects(url string) Objects {
	return Objects{
		ConfigMap: map[string]string{settingsKey: "receivers: [{name: a, webhook: {url: {secretKey: url}}}]"},
		Secret:    notify.Secret{"url": []byte(url)},
	}
}

func listen(t *testing.T) net.Listener {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// runUntil runs peers until done, or for 30 s.
func runUntil(t *testing.T, peers map[string]*Alerter, done func() bool) {
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	var running sync.WaitGroup
	for _, a := range peers {
		running.Go(func() {
			if err := a.Run(ctx); err != nil {
				t.Error(err)
			}
		})
	}
	for !done() && ctx.Err() == nil {
		time.Sleep(10 * time.Millisecond)
	}
	cancel()
	running.Wait()
}

func TestAPeerWhoseCableIsBackDoesNotTellOfItsIsland(t *testing.T) {
	hook, post := listen(t), listen(t)
	got, mail := receiver.ServeHTTP(t, hook), receiver.ServeSMTP(t, post, receiver.SMTPOptions{})
	a := island(t.TempDir(), "h1", nil)
	var asked atomic.Int32
	a.cfg.QuorumElsewhere = func(context.Context) bool { asked.Add(1); return true }
	a.Configure(Objects{ConfigMap: map[string]string{settingsKey: fmt.Sprintf(`receivers: [{name: a, webhook: {url: "http://%s"}},
  {name: b, mail: {server: "%s", tls: none, from: a@example.com, to: [b@example.com]}}]`, hook.Addr(), post.Addr())}})
	runUntil(t, map[string]*Alerter{"h1": a}, func() bool { return asked.Load() >= 4 })
	if asked.Load() < 4 || len(got.Requests()) > 0 || len(mail.Mails()) > 0 {
		t.Errorf("after %d attempts it has told %v and %v", asked.Load(), got.Events(), mail.Mails())
	}
}

func TestAnotherPeerDeliversAndBothRemember(t *testing.T) {
	dir, open, closed := t.TempDir(), listen(t), listen(t)
	closed.Close()
	got, peers := receiver.ServeHTTP(t, open), map[string]*Alerter{}
	for name, way := range map[string]net.Listener{"h1": closed, "h2": open} {
		peers[name] = island(dir, name, peers)
		peers[name].Configure(objects(fmt.Sprint("http://", way.Addr())))
	}
	remembers := func(name string) bool {
		again := island(dir, name, nil)
		again.Configure(objects(fmt.Sprint("http://", open.Addr())))
		return len(again.machine.Ledger().Incidents) == 1 && again.Status().Receivers[0].Waiting == 0
	}
	runUntil(t, peers, func() bool { return len(got.Events()) > 0 && remembers("h1") && remembers("h2") })
	// h1 sends, unless it has started so late that h2 has taken that role.
	if s := peers["h1"].Status(); !slices.Equal(got.States(plan.QuorumID), []string{"began"}) || s.Sender == "h1" && s.Receivers[0].Via != "h2" {
		t.Fatalf("told %v, status %+v", got.Events(), s)
	}
	if !remembers("h1") || !remembers("h2") {
		t.Error("after a restart one of them would tell it again")
	}
}

func TestAlertsGoOnWithoutTheirFile(t *testing.T) {
	l := listen(t)
	got, a := receiver.ServeHTTP(t, l), island(filepath.Join(t.TempDir(), "missing"), "h1", nil)
	a.Configure(objects(fmt.Sprint("http://", l.Addr())))
	runUntil(t, map[string]*Alerter{"h1": a}, func() bool { return len(got.Events()) > 0 })
	if troubles := a.Troubles(); len(got.Events()) != 1 || len(troubles) != 1 || troubles[0].ID != "alerts/file/h1" {
		t.Errorf("told %v, troubles %v", got.Events(), troubles)
	}
}

func TestNothingIsWrittenWithoutSettings(t *testing.T) {
	a := island(t.TempDir(), "h1", nil)
	runUntil(t, map[string]*Alerter{"h1": a}, func() bool { return true })
	if _, err := os.Stat(a.cfg.File); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("its file: %v", err)
	}
}

func TestWrongSettingsLeaveTheLastOnesInForce(t *testing.T) {
	a, good := island(t.TempDir(), "h1", nil), objects("http://127.0.0.1")
	for _, c := range []struct {
		objects   Objects
		receivers int
		trouble   string
	}{
		{Objects{ConfigMap: map[string]string{"alerts.yml": ""}}, 0, "needs the one key alerts.yaml"},
		{Objects{ConfigMap: good.ConfigMap}, 1, "there is no Secret kube-system/rookery-alerts"},
		{good, 1, ""},
		{Objects{ConfigMap: map[string]string{settingsKey: "stie: a"}}, 1, `did you mean "site"?`},
		{Objects{ConfigMapUnread: true}, 0, "h1 cannot read"},
		{Objects{SecretUnread: true}, 0, ""},
	} {
		a.Configure(c.objects)
		s := a.Status()
		if len(s.Receivers) != c.receivers || (len(s.Problems) == 0) != (c.trouble == "") || !strings.Contains(fmt.Sprint(s.Problems), c.trouble) {
			t.Errorf("%v: %+v", c.objects, s)
		}
	}
}
