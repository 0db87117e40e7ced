package engine

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/moby/moby/api/types/events"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/backoff"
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

// events streams the differences between views, so it outlasts an outage of the API. There is no history.
func (s *server) events(w http.ResponseWriter, r *http.Request) error {
	f, err := filtersOf(r, "type", "event", "container", "image", "label", "scope")
	until, badTime := timeOf(r, "until")
	if err := cmp.Or(err, badTime); err != nil {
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

// next returns the view after a pod has changed, or after a minute, in which a grant may have.
func (s *server) next(ctx context.Context, v *view) (*view, error) {
	path := "/api/v1" + v.scope + "/pods?watch=true&timeoutSeconds=60&resourceVersion=" + v.version
	watch, err := s.cluster.open(ctx, http.MethodGet, path, nil)
	if err == nil {
		_, err = io.ReadFull(watch, make([]byte, 1))
		backoff.Sleep(ctx, settle)
		watch.Close()
	}
	if err != nil && !errors.Is(err, io.EOF) && backoff.Sleep(ctx, time.Second) {
		s.log.Warn("watch pods", "err", err)
	}
	return s.look(ctx)
}

// changes are the events that lead from one view to another, and pass the filters.
func changes(before, after *view, f filters) (all []event) {
	emit := func(c *instance, action events.Action) {
		attributes := maps.Clone(c.Labels)
		attributes["name"], attributes["image"] = c.name, c.Image
		if action == events.ActionDie {
			attributes["exitCode"] = strconv.Itoa(c.lastExit())
		}
		verb, _, _ := strings.Cut(string(action), ":")
		if f.is("type", "container") && f.is("scope", "local") && f.is("event", verb, string(action)) && f.labelled(attributes) &&
			(f.is("container", c.name) || f.begins("container", c.ID)) && f.match("image", c.hasImage) {
			all = append(all, event{Status: action, ID: c.ID, From: c.Image, Message: events.Message{
				Type: events.ContainerEventType, Action: action, Actor: events.Actor{ID: c.ID, Attributes: attributes},
				Scope: "local", Time: after.at.Unix(), TimeNano: after.at.UnixNano(),
			}})
		}
	}
	known := map[string]*instance{}
	for _, c := range before.all {
		known[c.ID] = c
		if !slices.ContainsFunc(after.all, func(other *instance) bool { return other.ID == c.ID }) {
			if c.running() {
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

func (c *instance) lastExit() int {
	end := cmp.Or(c.status.State.Terminated, c.status.LastTerminationState.Terminated, &v1.ContainerStateTerminated{})
	return int(end.ExitCode)
}

// actions lead from one state of a container, nil if it is new, to another.
func actions(was, c *instance) (all []events.Action) {
	if was == nil {
		was, all = &instance{name: c.name}, append(all, events.ActionCreate)
	}
	add := func(action events.Action, happened bool) {
		if happened {
			all = append(all, action)
		}
	}
	again := c.status.ContainerID != was.status.ContainerID && c.status.ContainerID != ""
	add(events.ActionRename, was.name != c.name)
	add(events.ActionDie, was.running() && (again || !c.running()))
	add(events.ActionStart, again || c.running() && !was.running())
	add(events.ActionDie, again && !c.running())
	add(events.Action("health_status: "+c.state.Health),
		strings.HasSuffix(c.state.Health, "healthy") && (again || c.state.Health != was.state.Health))
	return all
}
