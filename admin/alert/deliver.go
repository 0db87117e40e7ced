package alert

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"net/http/httptrace"
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/admin/alert/notify"
	"github.com/rundigitalplatform/rookery/admin/alert/plan"
)

// relays is how many other peers one attempt tries. The next attempt takes the next ones.
const relays = 2

// Relay is a message that another peer is asked to deliver, with its own settings and credentials.
type Relay struct {
	Receiver string         `json:"receiver"` // empty: the heartbeat
	Message  notify.Message `json:"message"`
}

// route is the way to a receiver.
type route struct {
	via  string // the peer that delivered last
	turn int    // counts the attempts that have failed
}

// Relay delivers a message from this peer, and returns nil if it was taken.
func (a *Alerter) Relay(ctx context.Context, r Relay) *notify.Failure {
	s := a.inForce()
	if s.current == nil {
		return &notify.Failure{Text: "this peer has no settings for alerts"}
	}
	return s.current.Send(ctx, r.Receiver, s.secret, r.Message)
}

func (a *Alerter) deliver(ctx context.Context, d plan.Delivery) {
	kind := notify.KindAlert
	if d.Receiver == "" {
		kind = notify.KindHeartbeat
	}
	sending, done := a.unlessRejoining(ctx, d)
	via, err := a.send(sending, Relay{Receiver: d.Receiver, Message: a.message(kind, d)})
	done()
	a.mu.Lock()
	before := a.machine.Progress(time.Now(), d.Receiver, "")
	a.machine.Delivered(time.Now(), d, err)
	a.mu.Unlock()
	a.Changed()
	switch {
	case err == nil && kind == notify.KindAlert: // a line for each heartbeat would be a write at rest
		a.cfg.Log.Info("alert was sent", "receiver", d.Receiver, "events", len(d.Events), "via", via)
	case err != nil && before.Error == "" && ctx.Err() == nil:
		a.cfg.Log.Warn("alert was not sent, and is tried again", "receiver", cmp.Or(d.Receiver, kind), "err", err)
	}
}

// unlessRejoining is the context of a delivery. One that says "there is no quorum" ends if another peer has one. They
// are asked each time a connection is made and before it is used: when the cable of a peer is plugged in again, an
// attempt that has been waiting reaches the receiver seconds before gossip finds the others.
func (a *Alerter) unlessRejoining(ctx context.Context, d plan.Delivery) (context.Context, context.CancelFunc) {
	sending, cancel := context.WithCancel(ctx)
	if !slices.ContainsFunc(d.Events, func(e plan.Event) bool { return e.Problem.ID == plan.QuorumID && e.State == plan.Began }) {
		return sending, cancel
	}
	return httptrace.WithClientTrace(sending, &httptrace.ClientTrace{
		ConnectDone: func(_, _ string, err error) { // of any net.Dialer
			if err == nil && a.cfg.QuorumElsewhere(ctx) {
				cancel()
			}
		},
		GotConn: func(got httptrace.GotConnInfo) {
			if sending.Err() != nil { // HTTP may write the request before it sees that
				got.Conn.Close()
			}
		},
	}), cancel
}

func (a *Alerter) message(kind string, d plan.Delivery) notify.Message {
	m := notify.Message{ID: strings.ToLower(rand.Text()), Kind: kind, Sender: a.cfg.Self, Site: a.site(a.inForce()), Events: d.Events}
	if s := a.inForce().current; s != nil && s.Console != "" {
		m.Link = s.Console
	} else if a.cfg.Console != nil {
		m.Link = a.cfg.Console()
	}
	if len(d.Events) > 0 {
		sum := sha256.New()
		fmt.Fprintln(sum, d.Receiver)
		for _, e := range d.Events {
			fmt.Fprintln(sum, e.ID)
		}
		m.ID = fmt.Sprintf("%x", sum.Sum(nil)[:13])
	}
	problems, _ := a.cfg.Problems()
	for _, p := range problems {
		switch p.Severity {
		case plan.Critical:
			m.Critical++
		case plan.Warning:
			m.Warning++
		default:
			continue
		}
		if kind == notify.KindHeartbeat {
			m.Problems = append(m.Problems, p)
		}
	}
	if kind == notify.KindHeartbeat && a.cfg.Sources != nil {
		m.Sources = a.cfg.Sources()
	}
	return m
}

func (a *Alerter) site(s settings) string {
	if s.current != nil && s.current.Site != "" {
		return s.current.Site
	}
	return a.cfg.Site()
}

// send tries one peer after the other until the receiver answers, and returns the peer that has reached it.
func (a *Alerter) send(ctx context.Context, r Relay) (via string, err error) {
	a.mu.Lock()
	last := a.routes[r.Receiver]
	a.mu.Unlock()
	next := route{turn: last.turn + 1}
	for _, peer := range last.order(a.cfg.Self, a.cfg.Peers()) {
		failure := a.sendVia(ctx, peer, r)
		if failure == nil {
			next, err = route{via: peer}, nil
			break
		}
		if peer == a.cfg.Self || failure.Answered {
			err = failure
		}
		if failure.Answered {
			break
		}
	}
	a.mu.Lock()
	a.routes[r.Receiver] = next
	a.mu.Unlock()
	return next.via, err
}

// order is the peer that delivered last, this one, and some others.
func (r route) order(self string, others []string) (peers []string) {
	if slices.Contains(others, r.via) {
		peers = append(peers, r.via)
	}
	peers = append(peers, self)
	for i := range min(relays, len(others)) {
		if peer := others[(r.turn*relays+i)%len(others)]; peer != r.via {
			peers = append(peers, peer)
		}
	}
	return peers
}

func (a *Alerter) sendVia(ctx context.Context, peer string, r Relay) *notify.Failure {
	if peer == a.cfg.Self {
		return a.Relay(ctx, r)
	}
	ctx, cancel := context.WithTimeout(ctx, notify.Timeout+exchangeTimeout)
	defer cancel()
	var failure *notify.Failure
	remote, err := a.cfg.Remote(peer)
	if err == nil {
		failure, err = remote.RelayAlert(ctx, r)
	}
	if err != nil {
		return &notify.Failure{Text: err.Error()}
	}
	return failure
}
