package rollout

import (
	"encoding/json"
	"time"

	appsv1 "k8s.io/api/apps/v1"
)

const (
	// MarkAnnotation of a ReplicaSet has its [Mark].
	MarkAnnotation = "rookery.io/rollout"
	// TrafficLabel is on ReplicaSets whose share of the connections is in their Mark. The value is
	// [TrafficNew] for the version that is being tried, and [TrafficOld] for others that get less than their pods would.
	TrafficLabel           = "rookery.io/traffic"
	TrafficNew, TrafficOld = "new", "old"
)

// Mark is what is remembered of an update, on the ReplicaSet of a version.
type Mark struct {
	// Hash is the ReplicaSet's. Kubernetes copies annotations from one to another; what has another hash is none.
	Hash string `json:"hash"`
	// Stable is the hash of the version that it is to replace; "": no attempt to do that is under way.
	Stable string `json:"stable,omitempty"`
	// Weight is the ReplicaSet's share of the new connections in percent.
	Weight int `json:"weight"`
	// Step is the index of the one that is under way.
	Step int `json:"step"`
	// Began is when the step's pods were asked for, Since when they were ready and got their share; nil: not yet. Of a
	// version that was taken back, Since is when that was.
	Began time.Time  `json:"began"`
	Since *time.Time `json:"since,omitempty"`
	// Paused: the step lasts until that is taken back.
	Paused bool `json:"paused,omitempty"`
	// Passed: all steps are taken. The version is the one to go back to from now on.
	Passed bool `json:"passed,omitempty"`
	// Served: the version has been the stable one before, so going to it is going back.
	Served bool `json:"served,omitempty"`
	// Undone is why the version was taken back; "": it was not.
	Undone string `json:"undone,omitempty"`
	// Aborted: it was taken back on request, and has not failed.
	Aborted bool `json:"aborted,omitempty"`
}

func hashOf(set *appsv1.ReplicaSet) string {
	return set.Labels[appsv1.DefaultDeploymentUniqueLabelKey]
}

// MarkOf reads what is remembered of a ReplicaSet; nil: nothing.
func MarkOf(set *appsv1.ReplicaSet) *Mark {
	if set == nil {
		return nil
	}
	m := &Mark{}
	if json.Unmarshal([]byte(set.Annotations[MarkAnnotation]), m) != nil || m.Hash != hashOf(set) || m.Step < 0 {
		return nil // somebody else's, or none
	}
	return m
}

// attempt is the mark of a version that is being tried or was taken back; nil: the leader has not begun with it.
func attempt(set *appsv1.ReplicaSet) *Mark {
	if m := MarkOf(set); m != nil && m.Stable != "" {
		return m
	}
	return nil
}

// switched tells whether the version has all new connections.
func (m *Mark) switched() bool { return m.Weight == 100 && m.Undone == "" }

// Write puts the mark on a ReplicaSet, and a label for its role; m nil and role "": takes them away. It tells whether
// that changed anything.
func Write(set *appsv1.ReplicaSet, m *Mark, role string) (changed bool) {
	value := ""
	if m != nil {
		m.Hash = hashOf(set)
		data, err := json.Marshal(m)
		if err != nil {
			panic(err) // of plain fields, which is impossible
		}
		value = string(data)
	}
	marked := put(&set.Annotations, MarkAnnotation, value)
	return put(&set.Labels, TrafficLabel, role) || marked
}

func put(m *map[string]string, key, value string) (changed bool) {
	if (*m)[key] == value {
		return false
	}
	if value == "" {
		delete(*m, key)
		return true
	}
	if *m == nil {
		*m = map[string]string{}
	}
	(*m)[key] = value
	return true
}

// Promote ends the step that is under way, whether its time is over or not.
func (m *Mark) Promote(w Way, now time.Time) {
	m.Step++
	m.Began, m.Since, m.Paused = now, nil, false
	m.Passed = m.Step >= len(w.Steps)
}

// TakeBack gives all new connections to the version before, for that reason. Write it with [TrafficOld]: then every peer
// follows it as it is, before any leader has seen it.
func (m *Mark) TakeBack(why string, now time.Time) {
	m.Undone, m.Since, m.Weight, m.Passed = why, &now, 0, false
}

// Retry forgets that the version was taken back. The leader begins a new attempt, with the first step.
func (m *Mark) Retry(now time.Time) { *m = Mark{Began: now} }
