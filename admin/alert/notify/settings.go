// Package notify reads the settings of alerts, words their messages, and sends them to a webhook, a chat, a phone or a
// mail server. Package alert decides when. No error of this package has a credential or a URL's path in it.
package notify

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"regexp"
	"time"

	"github.com/rundigitalplatform/rookery/admin/alert/plan"
	durations "github.com/rundigitalplatform/rookery/internal/duration"
)

// Settings are what the user has written; docs/guides/alerts.md explains each key. Make them with [Parse].
type Settings struct {
	Site          string     `json:"site"`
	Console       string     `json:"console"` // the link in every message
	Receivers     []Receiver `json:"receivers"`
	Heartbeat     *Heartbeat `json:"heartbeat"`
	BatchInterval duration   `json:"batchInterval"`
	Damping       duration   `json:"damping"`
}

// Receiver has exactly one of the fields after Severity.
type Receiver struct {
	Name     string    `json:"name"`
	Severity string    `json:"severity"` // the least that it is told
	Webhook  *endpoint `json:"webhook"`
	Ntfy     *endpoint `json:"ntfy"`
	Mail     *mailbox  `json:"mail"`
	Discord  *discord  `json:"discord"`
	Telegram *telegram `json:"telegram"`
	Gotify   *gotify   `json:"gotify"`
	Pushover *pushover `json:"pushover"`
	Matrix   *matrix   `json:"matrix"`
}

// channel is the settings of one kind of receiver.
type channel interface {
	Host() string
	values() []*value
	validate() error
	send(context.Context, Secret, Message) *Failure
}

// channel is nil unless the receiver has exactly one.
func (r Receiver) channel() (kind string, found channel) {
	for name, c := range map[string]channel{
		"webhook": webhook{r.Webhook}, "ntfy": ntfy{r.Ntfy}, "mail": r.Mail, "discord": r.Discord,
		"telegram": r.Telegram, "gotify": r.Gotify, "pushover": r.Pushover, "matrix": r.Matrix,
	} {
		if reflect.ValueOf(c).IsZero() {
			continue
		}
		if found != nil {
			return "", nil
		}
		kind, found = name, c
	}
	return kind, found
}

// Heartbeat is an address that is called while the site has a quorum.
type Heartbeat struct {
	endpoint
	Method   string   `json:"method"`
	Interval duration `json:"interval"`
}

// duration is written as "5m".
type duration string

func (d duration) or(standard time.Duration) time.Duration {
	if parsed, err := durations.Parse(string(d)); err == nil {
		return parsed
	}
	return standard
}

func (d duration) validate(key string, least time.Duration) error {
	if parsed, err := durations.Parse(string(d)); d != "" && (err != nil || parsed < least) {
		return fmt.Errorf("%s: %q is not a duration of at least %s, such as 5m", key, d, least)
	}
	return nil
}

// Parse reads settings from YAML. readFile gives the values that are written as {file: PATH}; nil forbids those.
// Values that are in the Secret are looked up when they are used.
func Parse(text []byte, readFile func(path string) ([]byte, error)) (*Settings, error) {
	s := &Settings{}
	if err := decode(text, s); err != nil {
		return nil, err
	}
	for _, v := range s.values() {
		if err := v.load(readFile); err != nil {
			return nil, err
		}
	}
	if err := s.validate(); err != nil {
		return nil, err
	}
	return s, nil
}

func (s *Settings) validate() error {
	if len(s.Receivers) == 0 && s.Heartbeat == nil {
		return errors.New("there are neither receivers nor a heartbeat")
	}
	if u, err := parseURL(s.Console); s.Console != "" && (err != nil || u.User != nil || len(s.Console) > maxLink) {
		return fmt.Errorf("console has to be an address such as https://example.com:6443/console/, "+
			"without a user and of at most %d bytes", maxLink)
	}
	names, valid := map[string]bool{}, regexp.MustCompile(`^[a-z0-9][a-z0-9-]{0,62}$`)
	for i, r := range s.Receivers {
		switch {
		case !valid.MatchString(r.Name):
			return fmt.Errorf("receivers[%d] needs a name of lower-case letters, digits and dashes", i)
		case names[r.Name]:
			return fmt.Errorf("two receivers are named %s", r.Name)
		}
		names[r.Name] = true
		if err := r.validate(); err != nil {
			return fmt.Errorf("receiver %s: %w", r.Name, err)
		}
	}
	if h := s.Heartbeat; h != nil {
		if h.Method != "" && h.Method != http.MethodGet && h.Method != http.MethodPost {
			return fmt.Errorf("heartbeat: method %q: there are GET and POST", h.Method)
		}
		if err := cmp.Or(h.validate(), h.Interval.validate("interval", 10*time.Second)); err != nil {
			return fmt.Errorf("heartbeat: %w", err)
		}
	}
	return cmp.Or(s.BatchInterval.validate("batchInterval", time.Second), s.Damping.validate("damping", 0))
}

func (r Receiver) validate() error {
	if r.Severity != "" && r.Severity != plan.Warning && r.Severity != plan.Critical {
		return fmt.Errorf("severity %q: there are warning and critical", r.Severity)
	}
	if _, c := r.channel(); c != nil {
		return c.validate()
	}
	return errors.New("it needs exactly one of webhook, ntfy, mail, discord, telegram, gotify, pushover and matrix")
}

// Describe returns the kind of a receiver and its host, if that is no secret.
func (r Receiver) Describe() (kind, host string) {
	kind, c := r.channel()
	return kind, c.Host()
}

// Rules are the settings that decisions depend on, with their defaults.
func (s *Settings) Rules() plan.Rules {
	rules := plan.Rules{Batch: s.BatchInterval.or(time.Minute), Damping: s.Damping.or(5 * time.Minute)}
	for _, r := range s.Receivers {
		rules.Receivers = append(rules.Receivers, plan.Receiver{Name: r.Name, Least: cmp.Or(r.Severity, plan.Warning)})
	}
	if s.Heartbeat != nil {
		rules.Heartbeat = s.Heartbeat.Interval.or(5 * time.Minute)
	}
	return rules
}

// Check returns an error if the settings name a key that the Secret does not have.
func (s *Settings) Check(secret Secret) error {
	lookup := resolver{secret: secret}
	for _, v := range s.values() {
		lookup.get(v)
	}
	return lookup.err
}

func (s *Settings) values() (all []*value) {
	for _, r := range s.Receivers {
		if _, c := r.channel(); c != nil {
			all = append(all, c.values()...)
		}
	}
	if s.Heartbeat != nil {
		all = append(all, s.Heartbeat.values()...)
	}
	return all
}

// UnmarshalJSON takes a number too, so that 0 is a duration and 5 gets the error that says what one is.
func (d *duration) UnmarshalJSON(data []byte) error {
	if json.Unmarshal(data, (*string)(d)) != nil {
		*d = duration(data)
	}
	return nil
}
