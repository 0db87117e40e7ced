package reload

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

const (
	// Annotation of a pod template is changed to restart the workload.
	Annotation = "rookery.io/reloaded"
	// Manager is the field manager that does it.
	Manager = "rookery-reloader"
)

// Object is all that is kept in memory of a ConfigMap or Secret.
type Object struct {
	Kind, Name string
	// Hash is of its data, and Revision is its resourceVersion.
	Hash     string
	Revision int64
	// Matches and Ignored are its own annotations.
	Matches, Ignored bool
}

// Summarize reads a ConfigMap or Secret. It reports false for anything else.
func Summarize(obj any) (Object, bool) {
	var o Object
	var annotations map[string]string
	var version string
	data := map[string][]byte{}
	switch v := obj.(type) {
	case *corev1.ConfigMap:
		o.Kind, o.Name, annotations, version = ConfigMap, v.Name, v.Annotations, v.ResourceVersion
		maps.Copy(data, v.BinaryData)
		for key, text := range v.Data {
			data[key] = []byte(text)
		}
	case *corev1.Secret:
		o.Kind, o.Name, annotations, version, data = Secret, v.Name, v.Annotations, v.ResourceVersion, v.Data
	default:
		return o, false
	}
	sum := sha256.New()
	for _, key := range slices.Sorted(maps.Keys(data)) {
		fmt.Fprintf(sum, "%s %d %s", key, len(data[key]), data[key])
	}
	o.Hash, o.Revision = hex.EncodeToString(sum.Sum(nil)[:8]), Revision(version)
	o.Matches, o.Ignored = annotations[matchAnnotation] == "true", annotations[ignoreAnnotation] == "true"
	return o, true
}

// Revision is a resourceVersion as a number, or 0. Those of all kinds are of one store, and so can be compared.
func Revision(resourceVersion string) int64 {
	n, err := strconv.ParseInt(resourceVersion, 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// Baseline has the hashes of the objects with which a workload's pods were started, by KIND/NAME.
type Baseline map[string]string

// Decide compares a workload's objects with its baseline, which is nil the first time. changed are those for which it
// has to be restarted, sorted. next is the baseline to store now; it keeps their old hashes.
//
// restarted is the revision at which the template last changed, or 0 if that is not known. The pods of that template
// have all that was written before.
func Decide(rules Rules, objects []Object, was Baseline, restarted int64) (next Baseline, changed []string) {
	next = Baseline{}
	for key, hash := range was { // one that is deleted may be created again with other data
		if kind, name, _ := strings.Cut(key, "/"); rules.follow(Object{Kind: kind, Name: name, Matches: true}) &&
			slices.Contains(rules.byKind[kind].used, name) {
			next[key] = hash
		}
	}
	for _, o := range objects {
		key := o.Kind + "/" + o.Name
		switch hash, known := was[key]; {
		case !rules.follow(o):
			delete(next, key)
		case known && hash != o.Hash && o.Revision > restarted:
			next[key], changed = hash, append(changed, key)
		default:
			next[key] = o.Hash
		}
	}
	slices.Sort(changed)
	return next, changed
}

// Stamp is the value of [Annotation] for a restart. It tells nothing about a Secret's data, and it is the same when a
// new leader repeats the restart.
func Stamp(objects []Object, changed []string) string {
	sum := sha256.New()
	for _, key := range changed {
		for _, o := range objects {
			if o.Kind+"/"+o.Name == key {
				fmt.Fprintln(sum, key, o.Revision)
			}
		}
	}
	return hex.EncodeToString(sum.Sum(nil)[:8])
}
