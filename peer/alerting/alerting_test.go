package alerting

import (
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/adminwire"
)

// site has one other peer, in whose eyes the leader is in that state.
type site struct{ leader string }

func (site) Living() []string { return nil }
func (site) Known() []string  { return []string{"h2"} }
func (site) Oldest() string   { return "h1" }

func (s site) RoundTrip(*http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	err := json.NewEncoder(w).Encode([]adminapi.PeerInfo{{Name: "h3", Role: adminapi.Leader, State: s.leader}})
	return w.Result(), err
}

func newAlerts(t *testing.T, s site, problems ...adminwire.Problem) *Alerts {
	return New(Config{
		Self: "h1", File: filepath.Join(t.TempDir(), "alerts.json"), Roster: s, Log: slog.New(slog.DiscardHandler),
		Problems: func() ([]adminwire.Problem, bool) { return problems, true },
		Admin: func(peer string) (*adminapi.Client, error) {
			return &adminapi.Client{Base: "https://" + peer, HTTP: &http.Client{Transport: s}}, nil
		},
	})
}

func TestQuorumElsewhereNeedsALivingLeader(t *testing.T) {
	for state, want := range map[string]bool{adminapi.Alive: true, adminapi.Dead: false} {
		synctest.Test(t, func(t *testing.T) {
			if got := newAlerts(t, site{state}).quorumElsewhere(t.Context()); got != want {
				t.Errorf("with a leader that is %s: %v", state, got)
			}
		})
	}
}

func TestProblemsLeaveTheSiteWithoutSecrets(t *testing.T) {
	problem := adminwire.Problem{ID: "pod/db", What: "it ended with: no connection to postgres://shop:hunter2@db/shop"}
	got, _ := newAlerts(t, site{}, problem).redacted()
	if len(got) != 1 || strings.Contains(got[0].What, "hunter2") || !strings.HasPrefix(got[0].What, "it ended with") {
		t.Errorf("%+v", got)
	}
}
