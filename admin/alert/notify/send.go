package notify

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/rundigitalplatform/rookery/admin/alert/plan"
)

// Timeout is the longest that one delivery takes.
const Timeout = 15 * time.Second

// shortText is the most that a chat or a phone gets. ntfy turns more than 4096 bytes into an attachment.
const shortText = 3500

// Send delivers a message to the receiver of that name, or calls the heartbeat's address for "". It returns nil if
// the message was taken.
func (s *Settings) Send(ctx context.Context, receiver string, secret Secret, m Message) *Failure {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	if receiver == "" && s.Heartbeat != nil {
		return s.Heartbeat.beat(ctx, secret, m)
	}
	for _, r := range s.Receivers {
		if r.Name == receiver {
			_, c := r.channel()
			return c.send(ctx, secret, m)
		}
	}
	return &Failure{Text: fmt.Sprintf("this peer's settings have no %s", cmp.Or(receiver, "heartbeat"))}
}

func (e *endpoint) post(ctx context.Context, secret Secret, m Message, text string, judge func(*http.Response) *Failure) *Failure {
	if m.Events == nil {
		m.Events = []plan.Event{}
	}
	body := struct {
		Message
		Text   string `json:"text"`
		Markup bool   `json:"mrkdwn"` // for Slack
	}{Message: m, Text: text}
	return e.call(ctx, secret, request{
		method: http.MethodPost, json: body, mayEcho: true, judge: judge,
		check: "that it takes JSON, as the guide to alerts shows it",
	})
}
