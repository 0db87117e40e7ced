package notify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"mime"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"github.com/rundigitalplatform/rookery/admin/alert/plan"
)

// The longest texts, in bytes. The services count characters or UTF-16 units, of which a text never has more.
const (
	discordText  = 2000
	telegramText = 4096
	pushoverText = 1024
	// maxLink leaves most of the shortest text to the events. Pushover takes 512.
	maxLink = 300
)

// The kinds of receivers that are called over HTTP. Each is a [channel].
type (
	webhook  struct{ *endpoint }
	ntfy     struct{ *endpoint }
	discord  struct{ endpoint }
	gotify   struct{ endpoint }
	telegram struct {
		endpoint
		Chat string `json:"chat"`
	}
	pushover struct {
		endpoint
		User value `json:"user"`
	}
	matrix struct {
		endpoint
		Room string `json:"room"`
	}
)

// required is an error for a key that is missing, or has a value of another form.
func required(ok bool, key, what string) error {
	if ok {
		return nil
	}
	return fmt.Errorf("%s has to be %s", key, what)
}

// unmentioned puts a space without width after the @ of what a chat would take for a mention.
func unmentioned(text string) string {
	return regexp.MustCompile(`\B@(\w)`).ReplaceAllString(text, "@\u200b$1")
}

func verbatim(text string) string { return text }

// chatText keeps Slack and Mattermost from reading links and mentions in what a pod has said.
func chatText(text string) string {
	return unmentioned(strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;", "](", "] (").Replace(text))
}

// markdownText is [chatText] for Mattermost, which has no switch for plain text.
func markdownText(text string) string {
	return regexp.MustCompile("[\\\\*_~`|[\\]]").ReplaceAllString(chatText(text), `\$0`)
}

// send knows Mattermost by the path of its webhooks. Slack would show the escapes.
func (w webhook) send(ctx context.Context, secret Secret, m Message) *Failure {
	if regexp.MustCompile(`/hooks/[a-z0-9]{26}/?$`).MatchString(w.URL.in(secret)) {
		return w.post(ctx, secret, m, m.chat(shortText, markdownText), nil)
	}
	return w.post(ctx, secret, m, m.chat(shortText, chatText), nil)
}

func (n ntfy) validate() error {
	if u, err := parseURL(n.URL.text); err == nil && strings.Trim(u.Path, "/") == "" {
		return errors.New("the url of ntfy has to end with the topic, as https://ntfy.sh/TOPIC")
	}
	return n.endpoint.validate()
}

func (n ntfy) send(ctx context.Context, secret Secret, m Message) *Failure {
	priority, tag := "default", "white_check_mark"
	switch m.worst() {
	case plan.Critical:
		priority, tag = "urgent", "rotating_light"
	case plan.Warning:
		priority, tag = "high", "warning"
	}
	title, text := m.push(shortText)
	return n.call(ctx, secret, request{
		method: http.MethodPost, body: []byte(text), check: "that the url ends with the topic",
		header: http.Header{
			"Content-Type": {"text/plain; charset=utf-8"}, "Title": {mime.BEncoding.Encode("utf-8", title)},
			"Priority": {priority}, "Tags": {tag}, "Click": {m.Link},
		},
	})
}

func (d *discord) validate() error { return cmp.Or(d.URL.credential("url"), d.endpoint.validate()) }

func (d *discord) send(ctx context.Context, secret Secret, m Message) *Failure {
	const suppressEmbeds = 1 << 2
	markup := regexp.MustCompile("[\\\\*_~`|<>[\\]]")
	escaped := func(text string) string { return markup.ReplaceAllString(unmentioned(text), `\$0`) }
	return d.call(ctx, secret, request{
		method: http.MethodPost, check: "that the url is that of a text channel's webhook",
		query:  url.Values{"wait": {"true"}}, // else a message that is not saved is answered with success
		header: http.Header{"User-Agent": {discordAgent}}, judge: deletedWebhook,
		json: object{
			"content": m.chat(discordText, escaped), "allowed_mentions": object{"parse": []string{}}, "flags": suppressEmbeds,
		},
	})
}

// discordAgent has the form that Discord's API asks for. Cloudflare may block others.
const discordAgent = "DiscordBot (https://github.com/rundigitalplatform/rookery, 1)"

// deletedWebhook keeps to Discord's rule that a webhook which it does not know is not used again.
func deletedWebhook(resp *http.Response) *Failure {
	if resp.StatusCode != http.StatusNotFound && resp.StatusCode != http.StatusUnauthorized {
		return nil
	}
	return &Failure{Answered: true, Wait: untilChanged, Text: fmt.Sprintf("it answers %d %s: the webhook is deleted or "+
		"mistyped, and is not tried again until you change its url", resp.StatusCode, http.StatusText(resp.StatusCode))}
}

func (t *telegram) validate() error {
	return cmp.Or(required(t.URL.set(), "url", "that of the Bot API, such as https://api.telegram.org"),
		required(t.Token.set(), "token", "the bot's token"),
		required(t.Chat != "", "chat", `the chat's ID, such as "-1001234567890"`), t.endpoint.validate())
}

func (t *telegram) send(ctx context.Context, secret Secret, m Message) *Failure {
	return t.call(ctx, secret, request{
		method: http.MethodPost, check: "chat, and that the bot is a member of it",
		path: []string{"bot" + strings.TrimPrefix(t.Token.in(secret), "bot"), "sendMessage"}, hasToken: true,
		json: object{
			"chat_id": t.Chat, "text": m.chat(telegramText, unmentioned), "link_preview_options": object{"is_disabled": true},
		},
	})
}

func (g *gotify) validate() error {
	return cmp.Or(required(g.Token.set(), "token", "an application's token"), g.endpoint.validate())
}

func (g *gotify) send(ctx context.Context, secret Secret, m Message) *Failure {
	title, text := m.push(shortText)
	return g.call(ctx, secret, request{
		method: http.MethodPost, path: []string{"message"}, check: "that the url is that of the Gotify server",
		header: http.Header{"X-Gotify-Key": {g.Token.in(secret)}}, hasToken: true,
		json: object{
			"title": title, "message": text, "priority": map[string]int{plan.Critical: 8, plan.Warning: 5, "": 4}[m.worst()],
			"extras": object{
				"client::display":      object{"contentType": "text/plain"},
				"client::notification": object{"click": object{"url": m.Link}},
			},
		},
	})
}

func (p *pushover) values() []*value { return append(p.endpoint.values(), &p.User) }

func (p *pushover) validate() error {
	return cmp.Or(required(p.URL.set(), "url", "that of the API, such as https://api.pushover.net"),
		required(p.Token.set(), "token", "an application's token"), required(p.User.set(), "user", "a user's or group's key"),
		p.User.credential("user"), p.endpoint.validate())
}

func (p *pushover) send(ctx context.Context, secret Secret, m Message) *Failure {
	lookup := resolver{secret: secret}
	user := lookup.get(&p.User)
	if lookup.err != nil {
		return lookup.failure(lookup.err, false)
	}
	title, text := m.push(pushoverText)
	return p.call(ctx, secret, request{
		method: http.MethodPost, path: []string{"1", "messages.json"}, hasToken: true, check: "token and user",
		json: object{
			"token": p.Token.in(secret), "user": user, "title": title, "message": text, "url": m.Link,
			"url_title": "Open the console", "priority": map[string]int{plan.Critical: 1}[m.worst()],
		},
	})
}

func (x *matrix) validate() error {
	return cmp.Or(required(x.Token.set(), "token", "an access token"),
		required(strings.HasPrefix(x.Room, "!"), "room", `the room's ID in quotes, such as "!abc:example.com"`),
		x.endpoint.validate())
}

// send uses the message's ID as that of the transaction, so the homeserver drops a repetition.
func (x *matrix) send(ctx context.Context, secret Secret, m Message) *Failure {
	if m.Kind == KindTest && strings.HasPrefix(x.Token.in(secret), "mat_") { // Matrix Authentication Service's for clients
		return &Failure{Answered: true, Text: "the token is a client's, which expires within minutes: " +
			"get one by a password login without a refresh token, as the guide to alerts shows"}
	}
	return x.call(ctx, secret, request{
		method: http.MethodPut, check: "room, and that the token's user has joined it",
		path: []string{"_matrix", "client", "v3", "rooms", x.Room, "send", "m.room.message", m.ID},
		json: object{"msgtype": "m.text", "body": m.chat(shortText, unmentioned), "m.mentions": object{}},
	})
}
