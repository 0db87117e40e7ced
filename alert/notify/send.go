package notify

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"mime"
	"net/http"
	"regexp"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/alert/plan"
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
		switch {
		case r.Name != receiver:
		case r.Webhook != nil:
			return r.Webhook.post(ctx, secret, m, chatText(m.title()+"\n"+m.body(shortText)))
		case r.Ntfy != nil:
			return r.Ntfy.call(ctx, secret, ntfyRequest(m))
		default:
			return r.Mail.send(ctx, secret, m)
		}
	}
	return &Failure{Text: fmt.Sprintf("this peer's settings have no %s", cmp.Or(receiver, "heartbeat"))}
}

func (e *endpoint) post(ctx context.Context, secret Secret, m Message, text string) *Failure {
	if m.Events == nil {
		m.Events = []plan.Event{}
	}
	body, err := json.Marshal(struct {
		Message
		Text string `json:"text"`
	}{m, text})
	if err != nil {
		return &Failure{Text: "encode the message: " + err.Error()}
	}
	return e.call(ctx, secret, request{method: http.MethodPost, header: http.Header{"Content-Type": {"application/json"}}, body: body})
}

// chatText keeps Slack and Mattermost from reading links and mentions in what a pod has said.
func chatText(text string) string {
	text = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;", "](", "] (").Replace(text)
	return regexp.MustCompile(`\B@(\w)`).ReplaceAllString(text, "@\u200b$1")
}

func ntfyRequest(m Message) request {
	priority, tag := "default", "white_check_mark"
	switch m.worst() {
	case plan.Critical:
		priority, tag = "urgent", "rotating_light"
	case plan.Warning:
		priority, tag = "high", "warning"
	}
	return request{method: http.MethodPost, body: []byte(m.body(shortText)), header: http.Header{
		"Content-Type": {"text/plain; charset=utf-8"}, "Title": {mime.BEncoding.Encode("utf-8", m.title())},
		"Priority": {priority}, "Tags": {tag},
	}}
}
