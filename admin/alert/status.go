package alert

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/admin/alert/notify"
	"github.com/rundigitalplatform/rookery/admin/alert/plan"
)

const heartbeatID = "alerts/heartbeat"

// Status is what `rookery alerts` shows.
type Status struct {
	Peer      string         `json:"peer"`             // that answers
	Sender    string         `json:"sender,omitempty"` // empty: no peer can send
	Site      string         `json:"site"`
	Source    string         `json:"source,omitempty"` // of the settings in force; empty: there are none
	Receivers []Outlet       `json:"receivers"`
	Heartbeat *Outlet        `json:"heartbeat,omitempty"`
	Problems  []plan.Problem `json:"problems,omitempty"`
}

// Outlet is a receiver or the heartbeat, and how deliveries to it go.
type Outlet struct {
	Name     string        `json:"name,omitempty"`
	Kind     string        `json:"kind"` // its key in the settings, such as ntfy or heartbeat
	Host     string        `json:"host"`
	Severity string        `json:"severity,omitempty"` // the least that it is told
	Interval time.Duration `json:"interval,omitempty"` // of the heartbeat, in nanoseconds
	Via      string        `json:"via,omitempty"`      // the peer that delivered last
	plan.Progress
}

// Status tells what this peer knows. Only the sender knows how deliveries go.
func (a *Alerter) Status() Status {
	s, now := a.inForce(), time.Now()
	out := Status{Peer: a.cfg.Self, Site: a.site(s), Source: s.source, Receivers: []Outlet{}}
	a.mu.Lock()
	defer a.mu.Unlock()
	out.Sender = a.machine.Sender()
	rules := s.rules()
	for i, r := range rules.Receivers {
		o := Outlet{Name: r.Name, Severity: r.Least, Via: a.routes[r.Name].via, Progress: a.machine.Progress(now, r.Name, plan.ReceiverPrefix+r.Name)}
		o.Kind, o.Host = s.current.Receivers[i].Describe()
		out.Receivers = append(out.Receivers, o)
	}
	if rules.Heartbeat > 0 {
		out.Heartbeat = &Outlet{
			Kind: notify.KindHeartbeat, Host: s.current.Heartbeat.Host(), Interval: rules.Heartbeat,
			Via: a.routes[""].via, Progress: a.machine.Progress(now, "", heartbeatID),
		}
	}
	out.Problems = append(a.ownTroubles(s), out.failing()...)
	return out
}

// Troubles is what is wrong with alerts themselves, from memory. That a receiver or the heartbeat fails is known on
// the sender only.
func (a *Alerter) Troubles() []plan.Problem { return a.Status().Problems }

// ownTroubles is called with mu.
func (a *Alerter) ownTroubles(s settings) (all []plan.Problem) {
	if s.err != nil {
		all = append(all, plan.Problem{
			ID: "alerts/settings", Severity: plan.Warning, What: "the settings of alerts cannot be used: " + s.err.Error(),
			Do: "correct them, then run `rookery alerts test`",
		})
	}
	if a.cfg.Own != nil && s.source == fromConfigMap {
		all = append(all, plan.Problem{
			ID: "alerts/unused/" + a.cfg.Self, Severity: "remark",
			Do:   "remove alerts-file from that peer's configuration, or delete the ConfigMap",
			What: fmt.Sprintf("the alerts-file of %s is not used, because there is %s", a.cfg.Self, fromConfigMap),
		})
	}
	if a.unsaved != nil {
		all = append(all, plan.Problem{
			ID: "alerts/file/" + a.cfg.Self, Severity: plan.Warning,
			Do: "free disk space on " + a.cfg.Self + ", or repair its disk",
			What: fmt.Sprintf("%s cannot record which alerts were sent, and may repeat some after a restart: %v",
				a.cfg.Self, a.unsaved),
		})
	}
	return all
}

func (s Status) failing() (all []plan.Problem) {
	const cure = "check the receiver's settings, and the uplink if it does not answer; then run `rookery alerts test`"
	for _, o := range s.Receivers {
		what := fmt.Sprintf("alerts do not reach the receiver %s (%d waiting)", o.Name, o.Waiting)
		if o.Refused > 0 {
			what = fmt.Sprintf("the receiver %s refuses alerts (%d waiting, retried for a day)", o.Name, o.Refused)
		}
		if o.Problem {
			all = append(all, plan.Problem{
				ID: plan.ReceiverPrefix + o.Name, Severity: plan.Warning, Since: o.Failing, Do: cure,
				What: what + ": " + o.Error,
			})
		}
	}
	if o := s.Heartbeat; o != nil && o.Problem {
		all = append(all, plan.Problem{
			ID: heartbeatID, Severity: plan.Warning, Since: o.Failing, What: "the heartbeat does not reach its address: " + o.Error, Do: cure,
		})
	}
	return all
}

// Result is what became of a test message.
type Result struct {
	Name  string `json:"name,omitempty"`
	Kind  string `json:"kind"`
	Via   string `json:"via,omitempty"` // the peer that delivered it
	Error string `json:"error,omitempty"`
}

// Test sends a message to every receiver now, and a heartbeat, on the ways that an alert would take.
func (a *Alerter) Test(ctx context.Context) []Result {
	status, results := a.Status(), []Result{}
	for _, o := range status.Receivers {
		results = append(results, Result{Name: o.Name, Kind: o.Kind})
	}
	if status.Heartbeat != nil {
		results = append(results, Result{Kind: notify.KindHeartbeat})
	}
	var work sync.WaitGroup
	for i := range results {
		work.Go(func() {
			r, kind := &results[i], notify.KindTest
			if r.Name == "" {
				kind = notify.KindHeartbeat
			}
			var err error
			if r.Via, err = a.send(ctx, Relay{Receiver: r.Name, Message: a.message(kind, plan.Delivery{})}); err != nil {
				r.Error = err.Error()
			}
		})
	}
	work.Wait()
	a.mu.Lock()
	a.machine.Retry() // who tests has mended something, and should not wait for the queue
	a.mu.Unlock()
	a.Changed()
	if err := a.inForce().err; err != nil {
		results = append(results, Result{Kind: "settings", Error: err.Error()})
	}
	return results
}
