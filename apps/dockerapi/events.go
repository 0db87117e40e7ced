package dockerapi

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/moby/moby/api/types/events"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/internal/backoff"
)

// settle lets a burst of changes become one view.
const settle = 250 * time.Millisecond

// event also has the fields that clients of APIs before 1.52 read.
type event struct {
	events.Message
	Status events.Action `json:"status"`
	ID     string        `json:"id"`
	From   string        `json:"from"`
}

// events streams the differences between views, so it outlasts an outage of the API. The only history is what
// the containers' states tell.
func (s *server) events(w http.ResponseWriter, r *http.Request) error {
	f, err := filtersOf(r, "type", "event", "container", "image", "label", "scope")
	since, badSince := timeOf(r, "since")
	until, badUntil := timeOf(r, "until")
	if err := cmp.Or(err, badSince, badUntil); err != nil {
		return err
	}
	ctx := r.Context()
	before, err := s.recent(ctx) // as a rule, what the client has just listed
	if err != nil {
		return err
	}
	if !until.IsZero() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, until)
		defer cancel()
	}
	w.Header().Set("Content-Type", "application/json")
	if r.FormValue("since") != "" {
		for _, e := range history(before, since, cmp.Or(until, before.at), f) {
			if err := send(w, e); err != nil {
				return err
			}
		}
	}
	for failures := 0; ; {
		if err := flush(w); err != nil || failures > 0 && !backoff.Sleep(ctx, backoff.Delay(failures, settle, 5*time.Second)) {
			return err
		}
		after, err := s.next(ctx, before)
		if err != nil {
			if failures++; failures == 1 && ctx.Err() == nil {
				s.log.Warn("events are delayed", "err", err)
			}
			continue
		}
		for _, e := range changes(before, after, f) {
			if err := send(w, e); err != nil {
				return err
			}
		}
		before, failures = after, 0
	}
}

// next returns the view after a change.
func (s *server) next(ctx context.Context, v *view) (*view, error) {
	if err := s.cluster.awaitChange(ctx, v); err != nil && backoff.Sleep(ctx, time.Second) {
		s.log.Warn("watch pods", "err", err)
	}
	backoff.Sleep(ctx, settle)
	return s.look(ctx)
}

// event returns that of an action on the container, or none if it does not pass the filters.
func (c *instance) event(action events.Action, at time.Time, f filters) []event {
	attributes := maps.Clone(c.labels)
	attributes["name"], attributes["image"] = c.Name, c.Image()
	// A container that is being removed dies without an exit code, while its status still says that it runs.
	if end := c.lastEnd(); action == events.ActionDie && !end.FinishedAt.IsZero() && (c.Up() || c.Status.State.Running == nil) {
		attributes["exitCode"] = strconv.Itoa(int(end.ExitCode))
	}
	verb, _, _ := strings.Cut(string(action), ":")
	if f.is("type", "container") && f.is("scope", "local") && f.is("event", verb, string(action)) && f.labelled(attributes) &&
		(f.is("container", c.Name) || f.begins("container", c.ID)) && f.match("image", c.hasImage) {
		return []event{{Status: action, ID: c.ID, From: c.Image(), Message: events.Message{
			Type: events.ContainerEventType, Action: action, Actor: events.Actor{ID: c.ID, Attributes: attributes},
			Scope: "local", Time: at.Unix(), TimeNano: at.UnixNano(),
		}}}
	}
	return nil
}

// history has the creation and the last runs of each container, as far as they are in a span of time.
func history(v *view, since, until time.Time, f filters) (all []event) {
	for _, c := range v.all {
		add := func(action events.Action, at metav1.Time) {
			if !at.IsZero() && !at.Time.Before(since) && !at.After(until) {
				all = append(all, c.event(action, at.Time, f)...)
			}
		}
		add(events.ActionCreate, metav1.NewTime(c.Created))
		add(events.ActionStart, c.lastEnd().StartedAt)
		add(events.ActionDie, c.lastEnd().FinishedAt)
		if run := c.Status.State.Running; run != nil {
			add(events.ActionStart, run.StartedAt)
		}
	}
	slices.SortStableFunc(all, func(a, b event) int { return cmp.Compare(a.TimeNano, b.TimeNano) })
	return all
}

// changes are the events that lead from one view to another, and pass the filters.
func changes(before, after *view, f filters) (all []event) {
	emit := func(c *instance, action events.Action) { all = append(all, c.event(action, after.at, f)...) }
	known, remains := map[string]*instance{}, map[string]bool{}
	for _, c := range after.all {
		remains[c.ID] = true
	}
	for _, c := range before.all {
		known[c.ID] = c
		if !remains[c.ID] {
			if c.Up() {
				emit(c, events.ActionDie)
			}
			emit(c, events.ActionDestroy)
		}
	}
	for _, c := range after.all {
		for _, action := range actions(known[c.ID], c) {
			emit(c, action)
		}
	}
	return all
}

// obeyed is the last order that the container's peer has carried out; zero while a later one is pending.
func (c *instance) obeyed() podoptions.Order {
	if c.Pod == nil || c.Pending {
		return podoptions.Order{}
	}
	return podoptions.OrderOf(c.Pod, c.Spec.Name)
}

// actions lead from one state of a container, nil if it is new, to another.
func actions(was, c *instance) (all []events.Action) {
	if was == nil {
		was, all = &instance{Container: container.Container{Name: c.Name}}, append(all, events.ActionCreate)
	}
	add := func(action events.Action, happened bool) {
		if happened {
			all = append(all, action)
		}
	}
	other := c.Status.ContainerID != was.Status.ContainerID && c.Status.State.Waiting == nil
	later := c.lastStart().After(was.lastStart().Time) && was.Status.State.Running == nil // a peer may correct the time of a run
	again := c.Status.ContainerID != "" && (other || later)
	obeys := func(verb podoptions.Verb) bool {
		return c.obeyed().Verb == verb && was.Pod != nil && was.Pod.UID == c.Pod.UID && was.obeyed().ID != c.obeyed().ID
	}
	paused := func(c *instance) bool { return c.State == container.Paused }
	add(events.ActionRename, was.Name != c.Name)
	add(events.ActionUnPause, paused(was) && c.State == container.Running && !again)
	add(events.ActionKill, obeys(podoptions.VerbKill))
	died := was.Up() && (again || !c.Up())
	add(events.ActionOOM, died && c.ranOutOfMemory() && c.lastEnd().FinishedAt.After(was.lastEnd().FinishedAt.Time))
	add(events.ActionDie, died)
	add(events.ActionStop, obeys(podoptions.VerbStop))
	add(events.ActionStart, again || c.Up() && !was.Up())
	add(events.ActionDie, again && !c.Up())
	add(events.ActionRestart, obeys(podoptions.VerbRestart))
	add(events.ActionPause, paused(c) && !paused(was))
	add(events.Action("health_status: "+c.Health),
		strings.HasSuffix(c.Health, "healthy") && (again || c.Health != was.Health))
	return all
}
