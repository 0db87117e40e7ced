package notify

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/admin/alert/plan"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

// Kinds of a [Message].
const (
	KindAlert     = "alert"
	KindTest      = "test"
	KindHeartbeat = "heartbeat"
)

// Message is what a receiver is told. With a field "text" it is the body of a webhook's request.
type Message struct {
	ID       string       `json:"id"` // the same if the same events are sent again
	Kind     string       `json:"kind"`
	Site     string       `json:"site"`
	Sender   string       `json:"sender"`
	Critical int          `json:"critical"` // problems that the sender sees now
	Warning  int          `json:"warning"`
	Events   []plan.Event `json:"events"`
	Link     string       `json:"link,omitempty"` // to the console
	// Sources and Problems, which has no remarks, are only in a heartbeat.
	Sources  []Source       `json:"sources,omitempty"`
	Problems []plan.Problem `json:"problems,omitempty"`
}

// Line makes text one line of about so many bytes at most, without characters that control a terminal or reorder text.
func Line(text string, most int) string { return printable.Short(text, most) }

func lasts(e plan.Event) bool { return e.State == plan.Began || e.State == plan.Worsened }

// worst is the highest severity of the message's problems that last; "" if there is none.
func (m Message) worst() (severity string) {
	for _, e := range m.Events {
		if lasts(e) && severity != plan.Critical {
			severity = e.Problem.Severity
		}
	}
	return severity
}

func (m Message) title() string {
	var what string
	switch {
	case m.Kind == KindTest:
		what = "Test of alerts"
	case m.Kind == KindHeartbeat:
		what = fmt.Sprintf("Alive. Problems: %d critical, %d warning", m.Critical, m.Warning)
	case len(m.Events) == 1:
		what = label(m.Events[0]) + ": " + Line(wording(m.Events[0]), 120)
	default:
		what = m.summary()
	}
	return m.tag() + what
}

func (m Message) tag() string { return "[" + Line(m.Site, 80) + "] " }

// chat is the whole message as one text.
func (m Message) chat(most int, escape func(string) string) string {
	return m.body(m.tag(), most, escape)
}

// push is the message for a service that shows a title right above the text, and has a field for the link.
func (m Message) push(most int) (title, text string) {
	m.Link = ""
	if text = m.body("", most, verbatim); len(m.Events) != 1 {
		return m.title(), text
	}
	return m.tag() + label(m.Events[0]), strings.TrimPrefix(text, label(m.Events[0])+": ")
}

// summary counts events by their labels: "2 CRITICAL, 1 ENDED".
func (m Message) summary() string {
	counts, parts := map[string]int{}, []string{}
	for _, e := range m.Events {
		counts[label(e)]++
	}
	for _, name := range []string{"CRITICAL", "NOW CRITICAL", "WARNING", "ENDED", "BEGAN AND ENDED"} {
		if counts[name] > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", counts[name], name))
		}
	}
	return "Problems: " + strings.Join(parts, ", ")
}

func label(e plan.Event) string {
	switch e.State {
	case plan.Ended:
		return "ENDED"
	case plan.Passed:
		return "BEGAN AND ENDED"
	case plan.Worsened:
		return "NOW CRITICAL"
	}
	return strings.ToUpper(e.Problem.Severity)
}

// body has a paragraph for each event that fits. It has at most so many bytes, with its escapes and the link.
func (m Message) body(prefix string, most int, escape func(string) string) string {
	link := strings.TrimSuffix("\n"+m.Link, "\n")
	if m.Kind == KindTest {
		return escape(prefix+"Alerts reach you. This test was sent by "+m.Sender+".") + link
	}
	more := func(n int) string { return escape(fmt.Sprintf("… and %d more; see `rookery status`.\n", n)) }
	end := escape(fmt.Sprintf("Problems now: %d critical, %d warning. Sent by %s.", m.Critical, m.Warning, m.Sender)) + link
	text, room := escape(prefix), most-len(end)-len(more(len(m.Events)))-len("…\n")
	for i, next := range m.paragraphs() {
		next = escape(next)
		if i > 0 && len(text)+len(next) > room {
			return text + more(len(m.Events)-i) + end
		}
		if text += next; len(text) > room {
			text = printable.Cut(text, max(room, 0)) + "\n"
		}
	}
	return text + end
}

// paragraphs has one for each event. Consequences are indented under their cause, or under its story as it is now.
func (m Message) paragraphs() (all []string) {
	for rest := slices.Clone(m.Events); len(rest) > 0; {
		cause, heading := cmp.Or(rest[0].Problem.Cause, rest[0].Problem.ID), ""
		i := slices.IndexFunc(rest, func(e plan.Event) bool { return e.Problem.ID == cause })
		if i < 0 && rest[0].CauseStory != "" {
			heading = Line(rest[0].CauseStory, 1000) + "\n"
		} else {
			i = max(i, 0)
			cause, all = rest[i].Problem.ID, append(all, paragraph(rest[i]))
			rest = slices.Delete(rest, i, i+1)
		}
		follows := func(e plan.Event) bool { return e.Problem.Cause == cause }
		for _, e := range rest {
			if follows(e) {
				all, heading = append(all, heading+"  ↳ "+strings.ReplaceAll(paragraph(e), "\n  ", "\n    ")), ""
			}
		}
		rest = slices.DeleteFunc(rest, follows)
	}
	return all
}

// wording is what an event says. A story is in the present tense, and so not for a problem that has ended.
func wording(e plan.Event) string {
	if lasts(e) {
		return cmp.Or(e.Problem.Story, e.Problem.What)
	}
	if e.State == plan.Ended && e.Ending == "" { // its details were told, and would read as a new complaint
		headline, _, _ := strings.Cut(e.Problem.What, ": ")
		return "“" + headline + "” no longer applies"
	}
	return cmp.Or(e.Ending, e.Problem.What)
}

func paragraph(e plan.Event) string {
	text := label(e) + ": " + Line(wording(e), 1000)
	if e.Problem.ID == plan.QuorumID {
		text += " (as seen from " + e.Peer + ")"
	}
	if e.State == plan.Ended && e.Ending != "" {
		return text + "\n"
	}
	if !lasts(e) {
		return fmt.Sprintf("%s (from %s to %s)\n", text, moment(e.Problem.Since), moment(e.Ended))
	}
	text += " (since " + moment(e.Problem.Since) + ")\n"
	if e.Problem.Do != "" {
		text += "  What to do: " + Line(e.Problem.Do, 1000) + "\n"
	}
	if e.Flapping {
		text += "  This problem is flapping. It is reported as resolved once it stops recurring.\n"
	}
	return text
}

func moment(t time.Time) string {
	if t.IsZero() {
		return "an unknown time"
	}
	return t.UTC().Format("2006-01-02 15:04:05 UTC")
}
